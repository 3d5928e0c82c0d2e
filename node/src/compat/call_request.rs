//! The switches with which released programs describe a call. They become a purpose.

use crate::machine::{BuildOptions, Call, Machine, purpose::Purpose, request::Request};

/// The terms of one [`Call`]: its voters, and the ways in which it may get its result.
#[derive(Clone)]
#[non_exhaustive]
pub struct CallRequest {
    /// Replaces the configured policy and that of the group.
    pub policy: Option<serde_json::Value>,
    /// `true` if nothing may be requested from servers or peers.
    pub offline: bool,
    /// `false` if an evaluation must fail instead of fetching and unpacking crates.
    pub may_build: bool,
    /// `true` if evaluations are followed by builds, so that a missing compiler can end them early.
    pub will_build: bool,
    /// The options for the outputs that evaluations read.
    pub reading: BuildOptions,
    /// The terms that have no public field.
    rest: Request,
}

impl Default for CallRequest {
    fn default() -> Self {
        Self {
            policy: None,
            offline: false,
            may_build: true,
            will_build: false,
            reading: BuildOptions::default(),
            rest: Request::default(),
        }
    }
}

impl Machine {
    /// Returns the request of [`Machine::default_call`].
    pub fn default_request(&self) -> CallRequest {
        let Self { offline, may_build, will_build, reading, policy, defaults, .. } = self.clone();
        CallRequest { policy, offline, may_build, will_build, reading, rest: defaults }
    }

    /// Returns the operations for a request, which affects no other call.
    pub fn call(&self, request: CallRequest) -> Call {
        let CallRequest { policy, offline, may_build, will_build, reading, rest } = request;
        let purpose = match rest.purpose {
            purpose if !may_build && purpose.may_build() => Purpose::Judge,
            Purpose::Evaluate if will_build => Purpose::Build,
            purpose => purpose,
        };
        Call {
            machine: self.clone(),
            request: Request { purpose, policy, offline, reading, refreshes_itself: true, ..rest },
        }
    }

    /// Returns the operations with the terms in this machine's public fields.
    pub fn default_call(&self) -> Call {
        self.call(self.default_request())
    }
}
