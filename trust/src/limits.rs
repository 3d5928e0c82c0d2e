//! All limits on trust decisions (SPEC §13 to §16), and the reasons for them.

use std::time::Duration;

/// Maximum size of `trust.json` in bytes. This is large enough for [`ATTESTERS_MAX`] entries of
/// maximum length.
pub const ROSTER_BYTES_MAX: usize = 8 << 20;

/// Maximum number of attesters in a roster. A personal roster contains far fewer, and a public list
/// of rebuilders has a few dozen.
pub const ATTESTERS_MAX: usize = 1024;

/// Maximum number of groups that an attester can be in.
pub const GROUPS_MAX: usize = 32;

/// Maximum length in bytes of a note in a roster, and of the reason for an exemption.
pub const NOTE_BYTES_MAX: usize = 1024;

/// Maximum number of successors of one key. This is enough for a new key every year for a lifetime.
pub const SUCCESSIONS_MAX: usize = 64;

/// Maximum number of named rules in a policy. The same maximum applies to overrides and to
/// exemptions.
pub const RULES_MAX: usize = 256;

/// Maximum nesting depth of rules, after each name has been replaced by its rule.
pub const RULE_DEPTH_MAX: usize = 16;

/// Maximum number of rules in a policy, after each name has been replaced by its rule. A voter
/// counts as one rule each time it occurs. Even with a full roster, a policy can contain sixty
/// rules over `everyone`.
pub const RULE_NODES_MAX: usize = 65_536;

/// Maximum number of rules visited while searching for the smallest coalition. Visiting this many
/// takes about a second. At the limit, the search stops and returns its best result so far, which
/// is an upper bound.
pub const COALITION_STEPS_MAX: usize = 10_000_000;

/// Maximum size of a provenance: the total number of actions and inputs. An input takes
/// up about 100 bytes of memory. Ten thousand actions with 25 inputs each are within this limit.
pub const PROVENANCE_SIZE_MAX: usize = 1 << 18;

/// Maximum number of candidate actions considered as producers of one archive.
pub const PRODUCERS_MAX: usize = 8;

/// Maximum number of candidate actions that a rebuilder executes only to find that they do not
/// produce the expected archive.
pub const WRONG_PRODUCERS_MAX: usize = 8;

/// Maximum time for rebuilding the inputs of one action.
pub const PROVENANCE_TIME_MAX: Duration = Duration::from_secs(86_400);

/// Maximum number of actions in a rebuilder's queue.
pub const REBUILD_QUEUE_MAX: usize = 1 << 16;

/// Delay before a rebuilder starts, per rebuilder that is ranked ahead of it.
pub const REBUILD_TURN: Duration = Duration::from_secs(600);
/// Like [`REBUILD_TURN`], but for an action that an attester has requested. This time is shorter
/// because the attester is waiting for the result.
pub const REBUILD_TURN_REQUESTED: Duration = Duration::from_secs(20);

/// Delay before an action that could not be executed is retried. Each additional failure quadruples
/// the delay, up to [`REBUILD_RETRY_DELAY_MAX`].
pub const REBUILD_RETRY_DELAY: Duration = Duration::from_secs(60);
/// Maximum delay before an action is retried.
pub const REBUILD_RETRY_DELAY_MAX: Duration = Duration::from_secs(86_400);
/// Number of failures after which an action is no longer retried.
pub const REBUILD_FAILURES_MAX: u32 = 8;

/// Maximum amount by which a signed timestamp may be ahead of the local clock (SPEC §15.7).
pub const CLOCK_SKEW_MAX: std::time::Duration = std::time::Duration::from_secs(3600);

/// Maximum length of a group's document, in bytes. Enough for several hundred members.
pub const GROUP_BYTES_MAX: usize = 256 << 10;

/// Maximum number of a group's admins, of its mirrors and of its peers. A command asks every mirror.
pub const GROUP_LIST_MAX: usize = 16;

/// Maximum time until a group's document expires. Retired keys can deceive its users until then.
pub const GROUP_LIFE_MAX: Duration = Duration::from_hours(366 * 24);
