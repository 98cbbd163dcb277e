//! Reads the pages of the built site, and finds their links and images.

use super::Texts;
use anyhow::Context;
use std::fs;
use std::path::Path;

/// Every page of HTML below `site`.
pub(super) fn pages(site: &Path) -> anyhow::Result<Texts> {
    let (mut pages, mut directories) = (Texts::new(), vec![site.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).with_context(|| format!("read {}", directory.display()))? {
            let path = entry?.path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|extension| extension == "html") {
                pages.insert(
                    path.strip_prefix(site)?.to_string_lossy().into_owned(),
                    fs::read_to_string(&path)?,
                );
            }
        }
    }
    Ok(pages)
}

/// The values of `href` or `src` that name something in the site.
pub(super) fn targets<'a>(page: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    attributes(page, name).filter(|target| !target.contains("://") && !target.starts_with("mailto:"))
}

/// The values of this attribute in all tags. In text `<` is always escaped, so each one begins a tag.
fn attributes<'a>(page: &'a str, name: &str) -> impl Iterator<Item = &'a str> {
    let opening = format!(" {name}=\"");
    let tags = page.split('<').filter_map(|rest| Some(rest.split_once('>')?.0));
    // `base` is the root of the site on the page for unknown addresses, and no link.
    let tags = tags.filter(|tag| !tag.starts_with("base "));
    tags.filter_map(move |tag| Some(tag.split_once(&opening)?.1.split_once('"')?.0))
}
