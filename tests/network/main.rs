//! Tests with several machines: nodes, groups, mirrors, clusters and browsers.

mod attacks;
mod audit;
mod authority;
mod dashboard;
mod demo;
mod exports;
mod false_programs;
mod fetch;
mod group_audits;
mod groups;
mod js;
mod keys;
mod life;
mod membership;
mod namesakes;
mod nodes;
mod releases;
mod remote;
mod site;
mod storms;
mod trust;
mod watch;
