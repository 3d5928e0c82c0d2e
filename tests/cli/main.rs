//! Tests of the commands on one machine.

mod basics;
mod cache;
mod commits;
mod daily;
mod data;
mod docs;
mod help;
mod hostile;
mod inputs;
mod install;
mod intoto;
mod limits;
mod listening;
mod locks;
mod prebuilt;
mod sets;
mod snapshots;
mod spec;
mod verify;
