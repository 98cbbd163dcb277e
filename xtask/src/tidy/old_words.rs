//! Finds the words that kunci has replaced, in the text and the path of any file.

use super::Finding;
use super::words::parts;
use crate::repo::TextFile;

/// Each old word, and what to say instead.
const WORDS: [(&str, &str); 4] = [
    ("door", "protocol"),
    ("agreement", "replication, or replication mode"),
    ("patience", "retry timeout, or the name of the other timeout"),
    ("folder", "directory"),
];

/// A file isn't checked if its path, in lower case, contains one of these.
const EXEMPT: &[&str] = &[
    // Deprecated aliases and their tests.
    "deprecated",
    "crates/cli/tests/command_line/aliases.rs",
    // Records of earlier releases.
    "changelog.md",
    "tests/programs/compatibility/",
    "tests/upgrade/",
    // Other people's text.
    "license-apache",
    "package-lock.json",
    "ui/dist/",
    // Checks that look for these words.
    "ui/tests/wording.spec.ts",
    "xtask/src/tidy/old_words.rs",
];

/// Released names that can't move to a file of aliases: the beginnings of the paths where each may stand, and its spellings.
const RELEASED: &[(&[&str], &[&str])] = &[
    // A header, a metric, and a field of JSON bodies and of the native protocol's welcome.
    (
        &[""],
        &[
            "Kunci-Agreement",
            "kunci-agreement",
            "kunci_agreement",
            "\"agreement\"",
            "`agreement`",
            "agreement=",
        ],
    ),
    // That field in the public structs of `kunci-api`, and in the dashboard.
    (&["crates/", "ui/"], &[".agreement", " agreement: "]),
    // Aliases of flags and settings, which are declared beside the new names.
    (
        &["crates/cli/src/", "crates/server/src/config/"],
        &["\"doors\"", "\"patience\"", "\"folder\"", "audit_folder", "KUNCI_DOORS", "KUNCI_AUDIT_FOLDER"],
    ),
    (
        &["crates/cli/tests/pages.rs", "docs/command-line.md"],
        &["--doors", "--agreement", "--patience", "-folder"],
    ),
    // Required methods of the public trait `Files`.
    (
        &["crates/process/", "crates/replica/", "tests/bed/rust/", "tests/standalone/sim/"],
        &["is_folder", "make_folder", "sync_folder"],
    ),
    // The field of the public `OpenError::InUse`.
    (&["crates/fence/src/gate/file"], &[" folder: ", " folder.display()"]),
    // The first line of a data directory's identity file.
    (&["crates/replica/"], &["kunci data folder"]),
    // Aliases that their language keeps in the crate's root, the struct or the class.
    (&["crates/types/src/lib.rs"], &["deprecated::AgreementName"]),
    (&["sdk/go/config.go"], &["Patience time.Duration"]),
    (&["sdk/java/kunci-client/src/main/java/kunci/client/Client.java"], &["Builder patience("]),
    (
        &["sdk/java/kunci-spring-boot-starter/src/main/java/kunci/client/boot/ClientProperties.java"],
        &["patience"],
    ),
];

pub(super) fn findings(file: &TextFile) -> Vec<Finding> {
    let path = file.path.to_ascii_lowercase();
    if EXEMPT.iter().any(|exempt| path.contains(exempt)) || !(has_letters(&path) || has_letters(&file.text)) {
        return Vec::new();
    }
    let applies = |paths: &[&str]| paths.iter().any(|path| file.path.starts_with(path));
    let released = RELEASED.iter().filter(|(paths, _)| applies(paths)).flat_map(|(_, names)| *names);
    let text = released.fold(file.text.clone(), |text, name| text.replace(name, " "));
    let lines = [(1, file.path.as_str())].into_iter().chain((1..).zip(text.lines()));
    let findings = lines.filter(|(_, text)| has_letters(text)).filter_map(|(line, text)| {
        let mut words = text.split(|c: char| !c.is_alphabetic()).flat_map(parts);
        let (old, new) =
            words.find_map(|word| WORDS.iter().find(|(old, _)| word.trim_end_matches('s') == *old))?;
        Some(Finding {
            path: file.path.clone(),
            line,
            text: format!("`{old}` isn't our word any more: say {new}"),
        })
    });
    findings.collect()
}

/// Whether the letters of an old word occur at all. This is much quicker than splitting the text into words.
fn has_letters(text: &str) -> bool {
    WORDS.iter().any(|(old, _)| text.contains(&old[1..]) || text.contains(&old.to_ascii_uppercase()))
}

#[cfg(test)]
mod tests {
    use super::super::tests::check;

    #[test]
    fn an_old_word_is_found_in_any_language_and_in_a_path() {
        assert_eq!(check("a.py", "\n# Two folders."), ["2: `folder` isn't our word any more: say directory"]);
        for (path, text) in [
            ("a.go", "type RedisDoor int"),
            ("a.sh", "PATIENCE_S=1"),
            ("a.md", "the agreement"),
            ("doors/a.ts", ""),
        ] {
            assert_eq!(check(path, text).len(), 1, "{path}");
        }
    }

    #[test]
    fn longer_words_and_files_of_aliases_pass() {
        assert_eq!(check("a.md", "a disagreement indoors"), [""; 0]);
        assert_eq!(check("sdk/java/DeprecatedTest.java", "patience"), [""; 0]);
    }

    #[test]
    fn a_released_name_passes_only_in_its_place_and_hides_no_other_word() {
        assert_eq!(check("sdk/go/config.go", "Patience time.Duration"), [""; 0]);
        assert_eq!(check("sdk/go/lock.go", "Patience time.Duration").len(), 1);
        assert_eq!(check("sdk/go/config.go", "Patience time.Duration // The patience.").len(), 1);
    }
}
