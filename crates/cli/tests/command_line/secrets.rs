//! Secrets that a command holds are neither lost nor passed on.

use crate::fake::{Fake, Weather};
use crate::support::{kunci, run};
use std::fs;

#[test]
fn an_access_token_with_an_unknown_outcome_is_kept_beside_the_old_one() {
    let (fake, folder) = (Fake::start(), tempfile::tempdir().unwrap());
    let file = folder.path().join("token");
    fs::write(&file, "old").unwrap();
    fake.set(Weather::Broken);

    let ran = run(kunci(&fake, "access token new job --file").arg(&file));

    assert_eq!(ran.code, Some(3), "{ran:?}");
    assert_eq!(fs::read_to_string(&file).unwrap(), "old");
    let mut files = fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().path());
    let draft = files.find(|path| *path != file).unwrap();
    assert!(ran.stderr.contains(draft.to_str().unwrap()), "{ran:?}");
    assert!(fs::read_to_string(draft).unwrap().starts_with("kunci_"));
}
