//! How statements are written.
//!
//! A statement is a template with placeholders, `{name}` or `{name argument}`. They are filled in this order:
//! 1. the store's own [fragments](fragment), which its `template.rs` lists,
//! 2. [lists of columns](crate::columns::list), [optional columns](crate::optional), and those of [`crate::adaptations`]
//!    and `lengths.rs`,
//! 3. [names of tables and columns](crate::names).
//!
//! A [conditional line](crate::conditions) is kept or dropped. Other braces stay as they are. Values are never part of a template:
//! they are bound.

/// Replaces each placeholder for which `fragment(name, argument)` has a text. That text may have placeholders too.
pub fn expand(template: &str, fragment: &impl Fn(&str, &str) -> Option<String>) -> String {
    let mut sql = String::with_capacity(template.len());
    let mut rest = template;
    while let Some((before, inside)) = rest.split_once('{') {
        sql.push_str(before);
        let filled = placeholder(inside).and_then(|(placeholder, after)| {
            let (name, argument) = placeholder.split_once(' ').unwrap_or((placeholder, ""));
            Some((expand(&fragment(name, argument)?, fragment), after))
        });
        let (text, after) = filled.as_ref().map_or(("{", inside), |(text, after)| (text, after));
        sql.push_str(text);
        rest = after;
    }
    sql + rest
}

/// Replaces the placeholders that have one of these names.
pub fn fill(template: &str, texts: &[(&str, &str)]) -> String {
    expand(template, &|name, _| texts.iter().find(|(known, _)| *known == name).map(|(_, text)| (*text).to_owned()))
}

/// The one of `fragments` that has this name. `{1}` to `{4}` in it are its arguments, which ` | ` separates.
pub fn fragment(fragments: &[(&str, &str)], name: &str, arguments: &str) -> Option<String> {
    let (_, text) = fragments.iter().find(|(known, _)| *known == name)?;
    let arguments: Vec<(&str, &str)> = ["1", "2", "3", "4"].into_iter().zip(arguments.split(" | ")).collect();
    Some(fill(text, &arguments))
}

/// Writes a statement on one line, without its comment lines and its last semicolon.
pub fn one_line(sql: &str) -> String {
    let lines = sql.lines().filter(|line| !line.trim_start().starts_with("--"));
    let words: Vec<&str> = lines.flat_map(str::split_whitespace).collect();
    words.join(" ").trim_end_matches(';').trim_end().to_owned()
}

/// Splits a text that follows an opening brace at the brace that closes it.
fn placeholder(text: &str) -> Option<(&str, &str)> {
    let mut depth = 1;
    let end = text.find(|character| {
        depth += i32::from(character == '{') - i32::from(character == '}');
        depth == 0
    })?;
    Some((&text[..end], &text[end + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fragment_takes_arguments() {
        let fragments = [("between", "{1} <= {now} AND {now} < {2}"), ("now", "NOW()")];
        let sql = expand("{between a || b | {o.id}}", &|name, arguments| fragment(&fragments, name, arguments));
        assert_eq!(sql, "a || b <= NOW() AND NOW() < {o.id}");
    }

    #[test]
    fn fragments_nest_and_other_braces_stay() {
        let fragment = |name: &str, argument: &str| match name {
            "now" => Some("NOW()".to_owned()),
            "age" => Some(format!("{{now}} - {argument}")),
            _ => None,
        };
        assert_eq!(
            expand("{age o.{o.id}}, '{}', {other {now}}, '{'", &fragment),
            "NOW() - o.{o.id}, '{}', {other NOW()}, '{'"
        );
    }
}
