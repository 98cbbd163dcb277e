//! Checks the links and images in the built site. Links to the network aren't followed.

use super::Texts;
use crate::links::resolve;
use anyhow::Context;
use std::collections::{BTreeMap, BTreeSet};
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

/// Every link and image of `pages` that leads to no file or no anchor; `is_file` knows the files of the site.
pub(super) fn faults(pages: &Texts, is_file: impl Fn(&str) -> bool) -> Vec<String> {
    let anchors: BTreeMap<&str, BTreeSet<&str>> =
        pages.iter().map(|(path, page)| (path.as_str(), attributes(page, "id").collect())).collect();
    let fault = |from: &str, target: &str| {
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        let Some(path) = (if file.is_empty() { Some(from.to_owned()) } else { resolve(from, file) }) else {
            return Some("leads out of the site".to_owned());
        };
        match anchors.get(path.as_str()) {
            Some(ids) if anchor.is_empty() || ids.contains(anchor) => None,
            Some(_) => Some(format!("leads to {path}, which has no such anchor")),
            None if is_file(&path) => None,
            None if path.ends_with(".html") => {
                Some(format!("leads to {path}, which the site lacks: is its page in docs/SUMMARY.md?"))
            }
            None => Some(format!("leads to {path}, which doesn't exist")),
        }
    };
    let mut faults = Vec::new();
    for (from, page) in pages {
        for target in targets(page, "href").chain(targets(page, "src")) {
            faults.extend(fault(from, target).map(|fault| format!("{from}: `{target}` {fault}")));
        }
    }
    faults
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

#[cfg(test)]
mod tests {
    use super::super::texts;
    use super::*;

    fn faults_in(page: &str) -> Vec<String> {
        let pages = texts(&[("docs/a.html", page), ("index.html", r#"<h2 id="take">"#)]);
        faults(&pages, |path| path == "docs/screens/a.png")
    }

    #[test]
    fn links_to_pages_anchors_and_images_resolve_and_text_is_no_link() {
        let page = r##"<p id="own"><a href="#own"><a href="../index.html#take"><img alt="a" src="screens/a.png">
            <a href="https://example.org/x"><code>&lt;a href="gone"&gt;</code>"##;

        assert_eq!(faults_in(page), [""; 0]);
    }

    #[test]
    fn a_missing_page_anchor_or_image_is_a_fault() {
        for (page, end) in [
            (r#"<a href="b.html">"#, "docs/b.html, which the site lacks: is its page in docs/SUMMARY.md?"),
            (r#"<a href="../index.html#gone">"#, "index.html, which has no such anchor"),
            (r##"<a href="#take">"##, "docs/a.html, which has no such anchor"),
            (r#"<img src="screens/b.png">"#, "docs/screens/b.png, which doesn't exist"),
            (r#"<a href="../../x">"#, "leads out of the site"),
        ] {
            let faults = faults_in(page);
            assert!(matches!(&faults[..], [fault] if fault.ends_with(end)), "{page}: {faults:?}");
        }
    }
}
