//! Finds attesters and actions by name, and collects what is known about them.

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    sync::Arc,
};

use attest::judgement::{TrustState, TrustStateError};
use eval::{About, Mode};
use net::control::NodeClient;
use protocol::{action::Action, evidence::Evidence, id::ActionId, key::AttesterKey, name::Name};
use serde::Serialize;
use store::{LookupError, PrefixMatch, Store};
use trust::{
    policy::Policy,
    provenance::Source,
    roster::{Roster, SELF},
};

use crate::{
    machine::{Call, Error, PackageError, Project, Result, label, single_root},
    provenance::{JudgedProvenance, ProvenanceJudge},
};

/// The action that a command works on, with its display name.
pub struct Target {
    pub label: String,
    /// `None` if an input has been neither built nor accepted, because the id of an action depends
    /// on the hashes of all its inputs.
    pub action: Option<ActionId>,
    /// The action, if only votes name the hashes of its inputs. The store may not have it.
    pub voted: Option<Action>,
    pub about: About,
}

impl Target {
    fn from_id(text: &str, action: ActionId) -> Self {
        Self { label: text.into(), action: Some(action), voted: None, about: About::default() }
    }

    /// Returns the action. Fails if an input has not been built yet.
    pub fn require_action(&self) -> Result<ActionId> {
        self.action.ok_or_else(|| PackageError::InputsUnknown(self.label.clone()).into())
    }
}

/// A source or a fetched file. Votes confirm only results, so users must review these inputs.
#[derive(Debug, Serialize)]
pub struct ListedSource {
    pub hash: String,
    pub names: BTreeSet<Name>,
    /// The voters that agree on everything that was built directly from the source.
    pub attesters: BTreeSet<Name>,
}

impl Call {
    /// Returns the roster, the policy and the known statements. `policy` overrides the configured
    /// policy.
    pub fn judgement(
        &self,
        store: &Arc<Store>,
        policy: Option<serde_json::Value>,
    ) -> Result<TrustState> {
        self.judgement_with(store, policy, &[])
    }

    /// Like [`Call::judgement`], but also considers the evidence in a release file.
    pub(crate) fn judgement_with(
        &self,
        store: &Arc<Store>,
        policy: Option<serde_json::Value>,
        evidence: &[Evidence],
    ) -> Result<TrustState> {
        let policy = match policy.or(self.request.policy.clone()) {
            Some(policy) => Some(policy),
            None => self.machine.config()?.policy,
        };
        Ok(self.judging_client(policy)?.trust_state(store, evidence)?)
    }

    /// Returns the user's roster with the members of the group.
    pub fn attesters(&self) -> Result<Roster> {
        let roster = self.offline_client().roster()?;
        self.machine.tell_doubts(crate::typed::roster_doubts(&roster));
        Ok(roster)
    }

    /// Returns the user's policy, or else that of the group.
    pub fn chosen_policy(&self) -> Result<Option<serde_json::Value>> {
        let group_policy = self.machine.group()?.map(|group| group.terms().policy.clone());
        let policy = self.request.policy.clone().or(self.machine.config()?.policy).or(group_policy);
        self.machine.tell_doubts(policy.iter().flat_map(crate::typed::policy_doubts));
        Ok(policy)
    }

    /// Returns the policy that applies, without opening the store.
    pub fn compiled_policy(&self) -> Result<Policy> {
        let roster = self.attesters()?;
        Ok(match self.chosen_policy()? {
            Some(policy) => {
                Policy::compile(&policy, &roster, attest::now()).map_err(TrustStateError::Policy)?
            }
            None => Policy::default_for(&roster, attest::now()),
        })
    }

    /// Returns the names that stand for neither an attester nor a group.
    pub fn unknown_names(&self, mut names: Vec<Name>) -> Result<Vec<Name>> {
        let roster = self.attesters()?;
        names.retain(|name| roster.get(name).is_none() && !roster.groups().contains(name));
        Ok(names)
    }

    pub fn unknown_watched(&self) -> Result<Vec<Name>> {
        self.unknown_names(self.machine.config()?.watch.attesters)
    }

    /// Returns the key of an attester. `text` is a key, `self`, or a name in the roster.
    pub fn find_attester(&self, text: &str) -> Result<AttesterKey> {
        let key = protocol::text::pasted(text);
        if key.starts_with("key:") {
            return Ok(key.parse()?);
        }
        if text == SELF {
            return Ok(self.machine.key()?.attester());
        }

        let roster = self.attesters()?;
        // A text that is not a valid name gets the same error as an unknown name.
        let named =
            text.parse().ok().and_then(|name| roster.get(&name).map(|attester| attester.key));
        named.ok_or_else(|| Error::UnknownAttester(text.into()))
    }

    /// Resolves `text` to an action. `text` is an action id, an unambiguous id prefix, or an
    /// attribute.
    pub fn find_target(&self, store: &Arc<Store>, project: &Project, text: &str) -> Result<Target> {
        // Accept a complete id even if the store has no record of the action, because failed
        // actions have logs, too.
        if let Ok(action) = text.parse() {
            return Ok(Target::from_id(text, action));
        }
        if text.starts_with("act:") {
            return match store.find_prefix(text)? {
                PrefixMatch::Action(action) => Ok(Target::from_id(text, action)),
                PrefixMatch::Ambiguous { .. } => {
                    Err(PackageError::AmbiguousAction(text.into()).into())
                }
                _ => Err(PackageError::UnknownAction(text.into()).into()),
            };
        }

        let (_, evaluation) = self.evaluate(project, Some(text), Mode::Build)?;
        let only = single_root(&evaluation, text)?;
        let known = self.known(store, &evaluation)?;
        if let Some((action @ Some(_), _)) = known.get(&only.derivation) {
            return Ok(Target {
                label: label(only),
                action: *action,
                voted: None,
                about: only.about.clone(),
            });
        }

        self.load_votes(store)?;
        let judgement = self.judgement(store, None)?;
        let voted = judgement.resolve_action(&evaluation.derivations, only.derivation)?;
        Ok(Target {
            label: label(only),
            action: voted.as_ref().map(Action::id),
            voted,
            about: only.about.clone(),
        })
    }

    /// Like [`Call::find_target`], but fails if the action is not known yet.
    pub fn find_action(
        &self,
        store: &Arc<Store>,
        project: &Project,
        text: &str,
    ) -> Result<ActionId> {
        self.find_target(store, project, text)?.require_action()
    }

    /// Judges an action together with everything that it was built from. `node` is asked for
    /// unknown actions.
    pub fn judge_provenance(
        &self,
        store: &Arc<Store>,
        node: Option<NodeClient>,
        trust: &TrustState,
        action: ActionId,
    ) -> Result<JudgedProvenance> {
        self.require_whole_feeds(store)?;
        Ok(self.block_on(ProvenanceJudge::new(store.clone(), node).judge(trust, action))??)
    }
}

/// Returns `true` if an action was executed here but has no outputs, because it failed, was
/// stopped, or is still running. Such an action has a log.
pub fn ran_without_outputs(store: &Store, action: &ActionId) -> Result<bool> {
    Ok(store.realisation(action)?.is_none() && store.log_path(action).exists())
}

/// Adds the attesters to the result of [`trust::provenance::Provenance::sources`].
pub fn list_sources(
    trust: &TrustState,
    sources: BTreeMap<String, Source>,
) -> Result<Vec<ListedSource>, LookupError> {
    let mut known = BTreeMap::new();
    let mut listed = Vec::new();
    for (hash, Source { names, used_by }) in sources {
        let mut attesters: Option<BTreeSet<Name>> = None;
        for action in used_by {
            let voters = match known.entry(action) {
                Entry::Occupied(voters) => voters.into_mut(),
                Entry::Vacant(unread) => unread.insert(agreeing_voters(trust, &action)?),
            };
            attesters = Some(match attesters {
                Some(others) => others.intersection(voters).cloned().collect(),
                None => voters.clone(),
            });
        }

        listed.push(ListedSource { hash, names, attesters: attesters.unwrap_or_default() });
    }
    Ok(listed)
}

/// Returns the voters that agree with the outputs that this machine uses.
fn agreeing_voters(trust: &TrustState, action: &ActionId) -> Result<BTreeSet<Name>, LookupError> {
    let (known, verdict) = trust.outputs(action, None, &Name::unknown())?;
    let Some((outputs, _)) = known else { return Ok(BTreeSet::new()) };
    let sides = verdict.reasoning.sides.into_iter().filter(|side| side.outputs == outputs);
    Ok(sides.flat_map(|side| side.votes).map(|vote| vote.voter).collect())
}
