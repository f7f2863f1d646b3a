//! Shows the invisible characters of users' texts. U+202E would reverse everything behind it, and U+200B makes two keys look alike.

use std::fmt::Write as _;

/// `console.js` has the same list. Joiners are not in it, since emoji and some scripts need them.
fn is_invisible(character: char) -> bool {
    matches!(character, '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Puts each of them into a box with its name, where it has no effect and can still be copied. Values of attributes and
/// fields stay as they are, because forms send them back.
///
/// `page` comes from maud, so `<` and `>` appear only as the ends of tags.
pub(crate) fn marked(page: String) -> String {
    if !page.contains(is_invisible) {
        return page;
    }
    let mut marked = String::with_capacity(page.len());
    for piece in page.split_inclusive('<') {
        let (tag, text) = piece.split_at(piece.find('>').unwrap_or_default());
        marked.push_str(tag);
        let element = tag.split(' ').next().unwrap_or_default();
        for character in text.chars() {
            match element {
                "title" if is_invisible(character) => marked.push(char::REPLACEMENT_CHARACTER),
                _ if is_invisible(character) && element != "textarea" => {
                    let code = u32::from(character);
                    let _ = write!(marked, r#"<span class="invisible" data-name="U+{code:04X}">{character}</span>"#);
                }
                _ => marked.push(character),
            }
        }
    }
    marked
}

#[cfg(test)]
mod tests {
    use maud::html;

    use super::*;

    #[test]
    fn texts_are_marked_and_values_stay() {
        let text = "a>\u{202e}<b";
        let page = html! { title { (text) } p title=(text) { (text) } textarea name="t" { (text) } };
        let expected = "<title>a&gt;\u{fffd}&lt;b</title><p title=\"a&gt;\u{202e}&lt;b\">a&gt;\
            <span class=\"invisible\" data-name=\"U+202E\">\u{202e}</span>&lt;b</p>\
            <textarea name=\"t\">a&gt;\u{202e}&lt;b</textarea>";
        assert_eq!(marked(page.into_string()), expected);
    }
}
