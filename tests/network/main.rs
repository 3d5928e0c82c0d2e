//! Tests with several machines: nodes, groups, mirrors, clusters and browsers.

mod attacks;
mod audit;
mod dashboard;
mod demo;
mod exports;
mod fetch;
mod groups;
mod js;
mod keys;
mod namesakes;
mod nodes;
mod releases;
mod remote;
mod site;
mod storms;
mod trust;
mod watch;
