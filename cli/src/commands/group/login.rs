//! `assize group login`: stores the secret of a private mirror.

use std::io::{self, IsTerminal as _};

use node::{
    fetch::logins::{SECRET_BYTES_MAX, VARIABLE},
    machine::{Error, group::choosing::Group},
    mirror::Address,
};
use report::{
    exit::{CliError, Code},
    file,
};

use crate::context::Context;

/// Maximum length of the input, which may be UTF-16 with a line end.
const INPUT_BYTES_MAX: usize = 4 * SECRET_BYTES_MAX;

/// Store the login or the token of a private mirror
///
/// Reads `USER:PASSWORD` or a token from the terminal or from stdin. Only addresses that begin with
/// URL get it. In CI, set ASSIZE_LOGINS to lines of the form `URL SECRET` instead.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize group login https://example.org/team/ --remove"))]
pub(crate) struct Login {
    /// Address of the mirror, of a directory above several mirrors, or a link
    // This is parsed later, because clap would print an invalid value, with any password in it.
    #[arg(value_name = "URL")]
    address: String,

    /// Forget the secret instead
    #[arg(long)]
    remove: bool,
}

impl Login {
    pub(super) fn run(self, context: &Context) -> Result<(), CliError> {
        let (address, _) = Address::with_fragment(&self.address).map_err(Error::Link)?;
        let context = &context.in_group(&group_with_mirror(context, &address)?);
        if self.remove {
            let verb = if context.machine.group_files().set_login(&address, None)? {
                "removed the"
            } else {
                "there is no"
            };
            context.tell(&format!("{verb} login for {address}"));
            warn_of_variable(context, &address);
            return Ok(());
        }

        let secret = if io::stdin().is_terminal() {
            platform::terminal::ask_secret("USER:PASSWORD, or a token: ", INPUT_BYTES_MAX)?
        } else {
            file::read("-".as_ref(), INPUT_BYTES_MAX as u64)?
        };
        let secret = protocol::text::decode(&secret)
            .map_err(|_| CliError::new(Code::Usage, "the secret is not UTF-8"))?;

        context.machine.group_files().set_login(&address, Some(secret.trim()))?;
        context.tell(&format!("stored the login for {address}"));
        warn_of_variable(context, &address);
        if address.to_string().starts_with("http:") {
            context.tell("warning: without https, the network can read it, and it is not sent through a proxy");
        }
        Ok(())
    }
}

/// Returns the earliest group with a mirror at or below an address. Any other login waits in the
/// first group's store until its group is joined.
fn group_with_mirror(context: &Context, address: &Address) -> Result<Group, CliError> {
    let address = address.to_string();
    for group in context.machine.all_groups()? {
        // A damaged group has no mirrors.
        let Ok(Some(joined)) = context.machine.in_group(&group).group_files().membership() else {
            continue;
        };
        let mut mirrors = joined.chain.current().terms().mirrors.iter().chain(&joined.address);
        if mirrors.any(|mirror| mirror.starts_with(&address)) {
            return Ok(group);
        }
    }
    Ok(Group::First)
}

fn warn_of_variable(context: &Context, address: &Address) {
    if context.machine.group_files().is_login_in_variable(address) {
        context.tell(&format!("warning: while it is set, the login in {VARIABLE} is sent instead"));
    }
}
