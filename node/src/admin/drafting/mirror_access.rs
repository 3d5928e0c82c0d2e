//! Decides whether a draft of a private group may list a mirror. The group's document contains its
//! secret, so a mirror that anyone can read would give the secret away.

#[derive(Debug, Clone, Copy)]
pub(super) struct MirrorFacts {
    /// `false` if only the logins of its mirrors keep the group private.
    pub(super) group_has_secret: bool,
    /// `true` if this machine has a login for the mirror.
    pub(super) has_login: bool,
    /// `true` if the mirror is a node's web server, which demands the group's secret.
    pub(super) is_node: bool,
    /// `true` if the current version already has a secret, and lists the mirror.
    pub(super) was_entrusted: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Ruling {
    Allow,
    /// The mirror makes the group public, which its admin may intend.
    Warn,
    Refuse,
}

pub(super) fn decide(facts: MirrorFacts) -> Ruling {
    if facts.has_login {
        return Ruling::Allow;
    }
    if !facts.group_has_secret {
        return Ruling::Warn;
    }
    if facts.is_node || facts.was_entrusted { Ruling::Allow } else { Ruling::Refuse }
}

#[cfg(test)]
mod tests {
    use super::{
        Ruling::{Allow, Refuse, Warn},
        *,
    };

    #[test]
    fn only_guarded_mirror_gets_the_secret() {
        let open = MirrorFacts {
            group_has_secret: true,
            has_login: false,
            is_node: false,
            was_entrusted: false,
        };
        let without_secret = MirrorFacts { group_has_secret: false, ..open };

        for (facts, expected) in [
            (open, Refuse),
            (MirrorFacts { has_login: true, ..open }, Allow),
            (MirrorFacts { is_node: true, ..open }, Allow),
            (MirrorFacts { was_entrusted: true, ..open }, Allow),
            (without_secret, Warn),
            (MirrorFacts { has_login: true, ..without_secret }, Allow),
            (MirrorFacts { is_node: true, ..without_secret }, Warn),
        ] {
            assert_eq!(decide(facts), expected, "{facts:?}");
        }
    }
}
