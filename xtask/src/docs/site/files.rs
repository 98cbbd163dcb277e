//! Copies the files and directories that pages link to into the site.
//!
//! The site stands by itself, without a public repository. A browser would download a copy of `worker.rs`, so a link
//! to it leads to a page that shows it.

use super::{Texts, html, resolve, write};
use crate::repo::Repo;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

const STYLE: &str = ":root { color-scheme: light dark } body { font: 16px/1.5 sans-serif; margin: 1em 2em } \
    h1 { font-size: 1.3em } pre { font-size: 14px; counter-reset: line } \
    pre span::before { counter-increment: line; content: counter(line); display: inline-block; width: 4ch; \
    margin-right: 2ch; text-align: right; color: gray }";

/// Adds to `site` what its pages link to, and points those links at it. What doesn't exist is left for the check.
pub(super) fn add_linked(repo: &Repo, texts: &Texts, site: &Path) -> anyhow::Result<()> {
    let mut added = Texts::new();
    let pages = html::pages(site)?;
    for (from, page) in &pages {
        let page = with_sources_of_other_pages(from, page, &pages, texts);
        for image in html::targets(&page, "src").filter_map(|target| resolve(from, target)) {
            if let Ok(bytes) = fs::read(repo.root().join(&image)) {
                write(&site.join(image), bytes)?;
            }
        }
        write(&site.join(from), relinked(from, &page, texts, &mut added))?;
    }
    added.iter().try_for_each(|(path, text)| write(&site.join(path), text))
}

/// mdBook takes every link to Markdown for one to a chapter. The pages for contributors are none, so they are linked as files.
fn with_sources_of_other_pages(from: &str, page: &str, chapters: &Texts, texts: &Texts) -> String {
    let mut changed = page.to_owned();
    for target in html::targets(page, "href") {
        let file = target.split('#').next().unwrap_or_default();
        let source = file.strip_suffix(".html").map(|stem| format!("{stem}.md"));
        let is_in = |all: &Texts, file: &str| resolve(from, file).is_some_and(|path| all.contains_key(&path));
        if let Some(source) = source.filter(|source| !is_in(chapters, file) && is_in(texts, source)) {
            changed = changed.replace(&format!(" href=\"{target}\""), &format!(" href=\"{source}\""));
        }
    }
    changed
}

/// The page with its links to files and directories changed; what they now lead to is put into `added`.
fn relinked(from: &str, page: &str, texts: &Texts, added: &mut Texts) -> String {
    let mut changed = page.to_owned();
    for target in html::targets(page, "href").collect::<BTreeSet<_>>() {
        let (file, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
        let Some(path) = resolve(from, file).filter(|_| !file.is_empty()) else { continue };
        let ending = if let Some(text) = texts.get(&path) {
            add_file(&path, text, added);
            ".html"
        } else if add_directory(&path, texts, added) {
            "/index.html"
        } else {
            continue;
        };
        let new = format!(" href=\"{}{ending}{anchor}\"", file.trim_end_matches('/'));
        changed = changed.replace(&format!(" href=\"{target}\""), &new);
    }
    changed
}

/// Adds the file itself, and a page that shows it.
fn add_file(path: &str, text: &str, added: &mut Texts) {
    let name = escaped(path.rsplit('/').next().unwrap_or(path));
    let mut body = format!("<p><a href=\"{name}\" download>Download</a></p>\n<pre>");
    for (number, line) in (1..).zip(text.lines()) {
        _ = writeln!(body, "<span id=\"L{number}\"></span>{}", escaped(line));
    }
    added.insert(format!("{path}.html"), page(path, path.matches('/').count(), &(body + "</pre>")));
    added.insert(path.to_owned(), text.to_owned());
}

/// Adds all files below a directory, and a page that lists them; false if there are none.
fn add_directory(directory: &str, texts: &Texts, added: &mut Texts) -> bool {
    let (prefix, mut list) = (format!("{directory}/"), String::new());
    for (path, text) in texts {
        if let Some(name) = path.strip_prefix(&prefix).map(escaped) {
            add_file(path, text, added);
            _ = writeln!(list, "<li><a href=\"{name}.html\">{name}</a></li>");
        }
    }
    if !list.is_empty() {
        let page = page(&prefix, prefix.matches('/').count(), &format!("<ul>\n{list}</ul>"));
        added.insert(format!("{prefix}index.html"), page);
    }
    !list.is_empty()
}

/// A whole page, `depth` directories below the root of the site.
fn page(title: &str, depth: usize, body: &str) -> String {
    let (title, root) = (escaped(title), "../".repeat(depth));
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width\">\n<title>{title} - kunci</title>\n\
         <style>{STYLE}</style>\n<h1><a href=\"{root}index.html\">kunci</a> / {title}</h1>\n{body}\n</html>\n"
    )
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::super::texts;
    use super::*;

    #[test]
    fn links_to_a_file_and_a_directory_lead_to_pages_that_show_them_and_nothing_else_is_added() {
        let repository = texts(&[("src/a.rs", "Vec<u8>"), ("examples/b/c.sh", ""), ("unlinked.txt", "")]);
        let page = r##"<a href="../src/a.rs#L1"><a href="../examples/"><a href="#top" id="top">"##;
        let mut site = texts(&[("index.html", "")]);

        let page = relinked("docs/a.html", page, &repository, &mut site);

        assert_eq!(
            page,
            r##"<a href="../src/a.rs.html#L1"><a href="../examples/index.html"><a href="#top" id="top">"##
        );
        assert!(site["src/a.rs.html"].contains("Vec&lt;u8&gt;"));
        assert!(!site.contains_key("unlinked.txt"));
        assert!(site["examples/index.html"].contains(r#"href="b/c.sh.html""#));
        assert!(site.contains_key("examples/b/c.sh.html"));
    }
}
