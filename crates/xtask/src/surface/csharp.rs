//! Public names of the C# library, read from its source so that no .NET SDK is needed. Types begin in the first column,
//! and their members are indented by four spaces.

use std::path::Path;

use anyhow::Result;

use super::{
    files, identifier, read,
    signatures::{Language, signatures},
};

/// `Namespace.Type` and `Namespace.Type.Member` of all packages. Overloads are counted.
pub fn public_items(library: &Path) -> Result<Vec<String>> {
    let mut found = Vec::new();
    for file in files(library, "cs")? {
        if file.strip_prefix(library)?.to_string_lossy().starts_with("QueueBox.") {
            // This hint for the trimmer is no part of a signature.
            let source = read(&file)?.replace("[DynamicallyAccessedMembers(PublicConstructors)] ", "");
            let names = names(&source);
            found.extend(signatures(Language::CSharp, &source, &names));
            found.extend(names);
        }
    }
    let counted = found.iter().enumerate().map(|(index, name)| {
        match found[..index].iter().filter(|earlier| *earlier == name).count() {
            0 => name.clone(),
            earlier => format!("{name} overload {}", earlier + 1),
        }
    });
    Ok(counted.collect())
}

fn names(source: &str) -> Vec<String> {
    let namespace = source.lines().find_map(|line| line.strip_prefix("namespace ")).unwrap_or_default();
    let mut names = Vec::new();
    // The public type that the line is in, and whether its members are public without a modifier.
    let mut owner = None;
    for line in source.lines() {
        if line.starts_with("public ") {
            let name = format!("{}.{}", namespace.trim_end_matches(';'), declared(line));
            names.push(name.clone());
            owner = (!line.ends_with(';')).then(|| (name, line.contains(" enum ") || line.contains(" interface ")));
        } else if line.starts_with('}') {
            owner = None;
        } else if let (Some((owner, is_open)), Some(member)) = (&owner, line.strip_prefix("    ")) {
            let first = identifier(member);
            if ["public", "protected"].contains(&first) || (*is_open && !first.is_empty()) {
                names.push(format!("{owner}.{}", declared(member)));
            }
        }
    }
    names
}

/// The name that a line declares: the last word before parameters, base types, a body or a value.
fn declared(line: &str) -> &str {
    let head = line.split(['(', '{', '=', ';', ':']).next().unwrap_or_default().trim_end();
    let head = head.rsplit_once('<').filter(|_| head.ends_with('>')).map_or(head, |(head, _)| head);
    identifier(head.rsplit(' ').next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    #[test]
    fn public_members_of_public_types_are_found() {
        let source = "namespace N;\npublic enum Kind\n{\n    /// One.\n    Sql,\n}\n\
                      internal class Own\n{\n    public int Id { get; }\n}\n\
                      public sealed record Message(string Topic)\n{\n    public Map<string, int> Headers { get; }\n    \
                      private int own;\n    public T Read<T, U>(int a) =>\n        other(a);\n}\n";
        assert_eq!(super::names(source), ["N.Kind", "N.Kind.Sql", "N.Message", "N.Message.Headers", "N.Message.Read"]);
    }
}
