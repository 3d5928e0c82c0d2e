//! The sizes in `docs/limits.md` are those of the code.

use std::fs;

use tests::repository;

/// The constant of each row, in the order of the page.
const CONSTANTS: &str = "
    node/src/sets LOCK_BYTES_MAX
    node/local/src/ignored RULES_BYTES_MAX
    node/cargo/src/outline BYTES_MAX
    node/eval/src/answers BYTES_MAX
    node/src/sets SETS_MAX
    node/local/src/tree BYTES_MAX
    node/local/src/tree FILES_MAX
    node/eval/src/omitted LIST_BYTES_MAX
    node/src/crates TABLE_BYTES_MAX
    node/sandbox/src/module MODULE_BYTES_MAX
    node/sandbox/src/spawn TEXT_BYTES_MAX
    node/access/src/lib VALUE_BYTES_MAX
    node/access/src/lib OWN_VALUE_BYTES_MAX

    node/src/machine/votes/producers FILE_BYTES_MAX
    cli/src/commands/why/verdicts DOWNLOAD_BYTES_MAX
    cli/src/commands/audit/diff DOWNLOAD_BYTES_MAX
    node/src/release/file FILE_BYTES_MAX
    node/src/release/file EVIDENCE_BYTES_MAX
    cli/src/commands/store/transfer IMPORT_BYTES_MAX
    store/src/fact PIN_NAME_BYTES_MAX
    store/src/fact PIN_NARS_MAX
    cli/report/src/policy POLICY_BYTES_MAX
    trust/src/limits ROSTER_BYTES_MAX
    trust/src/limits GROUP_BYTES_MAX
    node/mirror/src/link LINK_BYTES_MAX
    trust/src/results/page BYTES_MAX
    node/src/member/cataloguing ENTRY_BYTES_MAX
    trust/src/results/table TABLE_BYTES_MAX
    node/attest/src/key FILE_BYTES_MAX
    cli/src/passphrase PASSPHRASE_BYTES_MAX
    cli/src/commands/key/backup SETTINGS_BYTES_MAX
    node/attest/src/envelope BUNDLE_BYTES_MAX
    node/cluster/src/server FILE_BYTES_MAX
    cli/web/src/site/manual FILE_BYTES_MAX
    cli/web/src/site/manual TOTAL_BYTES_MAX

    node/bom/src/osv/input BYTES_MAX
    node/bom/src/osv/accepted BYTES_MAX
    node/fetch/src/npm PACKAGE_BYTES_MAX
    node/fetch/src/pypi PAGE_BYTES_MAX
    node/fetch/src/debian INDEX_BYTES_MAX
    node/fetch/src/newest REFERENCES_BYTES_MAX
    node/fetch/src/git LIST_BYTES_MAX
    node/fetch/src/go PATHS_BYTES_MAX
    node/fetch/src/settings FILE_BYTES_MAX

    node/net/src/peers FILE_BYTES_MAX
    node/attest/src/group FILE_BYTES_MAX
    node/run/src/profile/manifest MANIFEST_BYTES_MAX
    node/src/machine/install/saved_bills BYTES_MAX
    node/local/src/records FILE_BYTES_MAX

    node/run/src/profile/extras BYTES_MAX
    node/run/src/profile/extras FILES_MAX
    node/fetch/src/http/roots FILE_BYTES_MAX
    cli/src/commands/site/sources EDITABLE_BYTES_MAX
    cli/src/commands/site/packages EDITABLE_FILES_MAX
    node/src/member/pushing COPIED_BYTES_MAX
    node/eval/src/vendored BYTES_MAX
    node/difference/src/limits ENTRIES_MAX
    node/difference/src/limits COMPARED_FILES_MAX
    node/difference/src/limits NESTED_BYTES_MAX
    node/difference/src/limits MODULE_BYTES_MAX";

/// Parses `200,000`, `32 MiB` or `32 << 20`.
fn number(text: &str) -> Option<u64> {
    let (digits, unit) = text.split_once(' ').unwrap_or((text, "bytes"));
    let shift = match ["bytes", "KiB", "MiB", "GiB", "TiB"].iter().position(|known| *known == unit)
    {
        Some(power) => 10 * power,
        None => unit.strip_prefix("<< ")?.parse().ok()?,
    };
    Some(digits.replace([',', '_'], "").parse::<u64>().ok()? << shift)
}

#[test]
fn sizes_in_the_manual_equal_their_constants() {
    let read = |path: &str| fs::read_to_string(repository().join(path)).expect(path);
    let page = read("docs/limits.md");
    let (_, sizes) = page.split_once("## Sizes").unwrap();
    let mut rows =
        sizes.lines().filter_map(|row| Some((row, number(row.split('|').nth(2)?.trim())?)));
    for (file, name) in CONSTANTS.lines().filter_map(|line| line.trim().split_once(' ')) {
        let code = read(&format!("{file}.rs"));
        let (_, rest) = code.split_once(&format!("const {name}:")).expect(name);
        let (row, stated) = rows.next().expect("each constant has a row");
        let value = rest.split(['=', ';']).nth(1).and_then(|value| number(value.trim()));
        assert_eq!(value, Some(stated), "{file}: {name}\n{row}");
    }
    assert_eq!(rows.next(), None);
}
