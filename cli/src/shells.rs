//! Explains how to extend the `PATH` in the user's shell.

use std::path::Path;

use node::shell::quote;

pub(crate) fn path_advice(shell: &Path, bin: &Path, home: &Path) -> String {
    let text = bin.to_string_lossy();
    let export = format!("export PATH={}:\"$PATH\"", quote(&text));
    let (line, file) = match shell.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default() {
        // This command is permanent.
        "fish" => return format!("run `fish_add_path {}`", quote(&text.replace('\\', r"\\"))),
        // Every shell on Windows gets this setting.
        _ if !node::shell::HAS_SCRIPTS => {
            return format!(
                "run `[Environment]::SetEnvironmentVariable('Path', {} + [Environment]::GetEnvironmentVariable('Path', 'User'), 'User')` in PowerShell, and open a new terminal",
                quote(&format!("{text};"))
            );
        }
        "zsh" => (export, "~/.zshrc"),
        // Most terminals start no login shell, and a login shell reads only one profile.
        "bash" => {
            let mut files = ["~/.bashrc", "~/.bash_profile", "~/.bash_login"].into_iter();
            (export, files.find(|file| home.join(&file[2..]).exists()).unwrap_or("~/.profile"))
        }
        "csh" | "tcsh" => (
            format!("setenv PATH {}:\"$PATH\"", quote(&text).replace('!', r"\!")),
            if home.join(".tcshrc").exists() { "~/.tcshrc" } else { "~/.cshrc" },
        ),
        "nu" => (format!("$env.PATH = ($env.PATH | prepend {text:?})"), "$nu.config-path"),
        "pwsh" => (format!("$env:PATH = '{}:' + $env:PATH", text.replace('\'', "''")), "$PROFILE"),
        _ => (export, "~/.profile"),
    };
    format!("run `{line}`, and add that line to `{file}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_fits_the_shell() {
        let home = tempfile::tempdir().unwrap();
        std::fs::write(home.path().join(".bash_profile"), "").unwrap();
        for (shell, expected) in [
            ("/usr/bin/fish", "run `fish_add_path '/a b'`"),
            ("/bin/zsh", "run `export PATH='/a b':\"$PATH\"`, and add that line to `~/.zshrc`"),
            ("/bin/bash", "`~/.bash_profile`"),
            ("tcsh", "run `setenv PATH '/a b':\"$PATH\"`, and add that line to `~/.cshrc`"),
            ("", "`~/.profile`"),
        ] {
            let advice = path_advice(shell.as_ref(), "/a b".as_ref(), home.path());
            assert!(advice.ends_with(expected), "{advice}");
        }
    }
}
