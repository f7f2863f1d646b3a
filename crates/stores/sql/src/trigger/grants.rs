//! Privileges on MySQL and MariaDB. Their catalogs leave out what a user has no right to, so a hidden trigger looks like a
//! lost one. Only `SHOW GRANTS` includes the rights from roles.

use std::collections::BTreeMap;

use queuebox_core::Fault;

use super::{
    catalog::{Installed, Table},
    mysql::DIALECT,
    record,
};
use crate::portable::{self, Portable};

const SESSION: &str = "SELECT {readable CURRENT_USER()}, {readable CONCAT('' /*!80000 , @@mandatory_roles */)}";

const ACCOUNT: &str =
    "SELECT {readable user} FROM mysql.user WHERE CAST(CONCAT(user, '@', host) AS BINARY) = CAST({?} AS BINARY)";

/// The rows of `SHOW GRANTS`.
#[derive(Clone)]
struct Grants(Vec<[String; 1]>);

impl Grants {
    /// `table` may be `*`.
    fn allow(&self, privilege: &str, schema: &str, table: &str) -> bool {
        let applies = |line: &str, verb: &str, preposition: &str| {
            let (privileges, rest) = line.strip_prefix(verb)?.split_once(" ON ")?;
            let unquoted = |name: &str| name.replace(['`', '"'], "");
            let target = unquoted(rest.split_once(preposition)?.0);
            let is_target = match target.strip_suffix(".*") {
                Some(pattern) => pattern == "*" || is_like(pattern.as_bytes(), unquoted(schema).as_bytes()),
                None => target == unquoted(&format!("{schema}.{table}")),
            };
            let mut names = privileges.split(", ").filter_map(|it| it.split(" (").next());
            Some(is_target && names.any(|it| it == privilege || it == "ALL PRIVILEGES"))
        };
        let any = |verb, preposition| self.0.iter().any(|[line]| applies(line, verb, preposition) == Some(true));
        any("GRANT ", " TO ") && !any("REVOKE ", " FROM ")
    }

    fn has_roles(&self) -> bool {
        self.0.iter().any(|[line]| !line.contains(" ON "))
    }
}

fn is_like(pattern: &[u8], name: &[u8]) -> bool {
    match pattern {
        [] => name.is_empty(),
        [b'%', rest @ ..] => (0..=name.len()).any(|skipped| is_like(rest, &name[skipped..])),
        [b'_', rest @ ..] => !name.is_empty() && is_like(rest, &name[1..]),
        [b'\\', byte, rest @ ..] | [byte, rest @ ..] => name.first() == Some(byte) && is_like(rest, &name[1..]),
    }
}

/// `user@host` in quotes.
fn quoted(account: &str) -> String {
    let (user, host) = account.rsplit_once('@').unwrap_or((account, "%"));
    format!("{}@{}", DIALECT.quoted(user), DIALECT.quoted(host))
}

/// What the user of the manifest can learn about a trigger's definer.
enum Definer {
    Unknown,
    Dropped,
    With(Grants),
}

/// The rights of the user of the manifest.
pub(super) struct Rights {
    user: String,
    own: Grants,
    /// The server gives rights to all users, which their own grants don't show.
    has_common_roles: bool,
    definers: BTreeMap<String, Definer>,
}

impl Rights {
    pub async fn read(store: &impl Portable) -> Result<Self, Fault> {
        let [user, mandatory_roles] = portable::texts::<_, 2>(store, SESSION, &[]).await?.pop().unwrap_or_default();
        let own = Grants(portable::texts(store, "SHOW GRANTS", &[]).await?);
        let has_common_roles = !mandatory_roles.is_empty() || own.0.iter().any(|[line]| line.ends_with(" TO PUBLIC"));
        Ok(Self { user, own, has_common_roles, definers: BTreeMap::new() })
    }

    /// The statements that let this user check the triggers of a table, if it needs any.
    pub fn missing(&self, schema: &str, table: &str, outbox: &Table) -> Option<String> {
        let needed =
            [("SELECT", schema, table), ("TRIGGER", schema, table), ("SELECT", outbox.schema.as_str(), record::TABLE)];
        let statements: Vec<String> = needed
            .into_iter()
            .filter(|(privilege, schema, table)| !self.own.allow(privilege, schema, table))
            .map(|(privilege, schema, table)| {
                format!("GRANT {privilege} ON {} TO {}", DIALECT.qualified(schema, table), quoted(&self.user))
            })
            .collect();
        (!statements.is_empty()).then(|| statements.join("; "))
    }

    /// Whether this user may read the rights of other users.
    pub fn sees_others(&self) -> bool {
        self.own.allow("SELECT", "mysql", "*")
    }

    /// Why the trigger's definer cannot run it, as far as this user may know.
    pub async fn defect(&mut self, store: &impl Portable, trigger: &Installed, outbox: &Table) -> Option<String> {
        let Installed { definer, schema, table, .. } = trigger;
        if !self.definers.contains_key(definer) {
            let found = self.look_up(store, definer).await.unwrap_or(Definer::Unknown);
            self.definers.insert(definer.clone(), found);
        }
        let problem = match self.definers.get(definer)? {
            Definer::Dropped => "no longer exists".to_owned(),
            Definer::With(grants) if !grants.has_roles() && !self.has_common_roles => {
                let needed =
                    [("INSERT", &outbox.schema, &outbox.name), ("TRIGGER", schema, table), ("SELECT", schema, table)];
                let (privilege, _, table) =
                    needed.iter().find(|(privilege, schema, table)| !grants.allow(privilege, schema, table))?;
                format!("lacks {privilege} on {table}")
            }
            _ => return None,
        };
        Some(format!("writes fail, because the triggers run as {definer}, who {problem}"))
    }

    async fn look_up(&self, store: &impl Portable, account: &str) -> Result<Definer, Fault> {
        if account == self.user {
            return Ok(Definer::With(self.own.clone()));
        }
        // SHOW GRANTS takes no parameter, and a template would give a meaning to braces and line breaks.
        if !self.sees_others() || account.contains(|it: char| it == '{' || it.is_control()) {
            return Ok(Definer::Unknown);
        }
        if portable::texts::<_, 1>(store, ACCOUNT, &[account]).await?.is_empty() {
            return Ok(Definer::Dropped);
        }
        let query = format!("SHOW GRANTS FOR {}", quoted(account));
        Ok(Definer::With(Grants(portable::texts(store, &query, &[]).await?)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grants_apply_to_servers_patterns_and_tables() {
        for (lines, is_allowed) in [
            ("GRANT ALL PRIVILEGES ON *.* TO `a`@`%`", true),
            (r"GRANT SELECT, TRIGGER ON `my\_shop`.* TO `a`@`%`", true),
            ("GRANT TRIGGER ON `m_%`.* TO `role`", true),
            (r#"GRANT TRIGGER ON "my_shop"."orders" TO "a"@"%""#, true),
            ("GRANT TRIGGER ON `my_shop`.`lines` TO `a`@`%`", false),
            ("GRANT TRIGGER ON `my`.* TO `a`@`%`", false),
            ("GRANT SELECT (`id`, `TRIGGER`) ON `my_shop`.`orders` TO `a`@`%`", false),
            ("GRANT TRIGGER ON *.* TO `a`@`%`\nREVOKE TRIGGER ON `my_shop`.* FROM `a`@`%`", false),
        ] {
            let grants = Grants(lines.lines().map(|line| [line.to_owned()]).collect());
            assert_eq!(grants.allow("TRIGGER", "my_shop", "orders"), is_allowed, "{lines}");
        }
    }
}
