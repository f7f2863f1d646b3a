//! The body of the trigger's function.

use super::{DIALECT, sequence};
use crate::trigger::{
    catalog::{Column, Id},
    events::{Events, Spelling, TRACE_PARENT},
    list, literal,
    plan::Plan,
};

/// The settings on which the JSON of a value depends.
pub(super) const SETTINGS: [(&str, &str); 5] = [
    ("timezone", "UTC"),
    ("datestyle", "ISO"),
    ("intervalstyle", "iso_8601"),
    ("bytea_output", "hex"),
    ("extra_float_digits", "1"),
];

/// [`read_row`] also needs `sources`, the names that the columns have now.
pub(super) const VARIABLES: &str = "old_row jsonb; new_row jsonb; old_key text; new_key text;";

/// A function takes at most 100 arguments.
const MEMBERS_MAX: usize = 50;

/// `operators` are the columns of the primary key, each with the schema of its `=`.
///
/// An update that publishes nothing must be cheap. So it ends before any variable is made, and the function changes the
/// settings itself instead of having `SET` clauses.
pub(super) fn body(id: &Id, plan: &Plan, operators: &[[String; 2]]) -> String {
    let (shortcut, steps) = match &plan.events {
        Some(events) => (String::new(), copy(plan, events)),
        None => (shortcut(plan), changes(plan, operators)),
    };
    format!(
        "BEGIN{shortcut}
DECLARE
    {VARIABLES} stored_row jsonb; sources text[] := {names};
    settings text[]; is_same_row boolean; last_id bigint; spare regclass;
BEGIN
    BEGIN
        last_id := lastval();
    EXCEPTION WHEN object_not_in_prerequisite_state THEN NULL; WHEN insufficient_privilege THEN last_id := 0;
    END;
    settings := ARRAY[{save}];
    PERFORM {change};
    {steps}
    PERFORM {restore};
    -- The insert has changed the last value of this session. A spare sequence brings it back.
    spare := to_regclass({sequence});
    IF spare IS NULL THEN
        -- The schema may have been renamed.
        SELECT oid INTO spare FROM pg_class WHERE relname = {sequence_name} AND pg_get_userbyid(relowner) = current_user;
    END IF;
    IF last_id IS NULL OR spare IS NULL THEN
        DISCARD SEQUENCES;
    ELSE
        PERFORM nextval(spare);
        PERFORM setval(spare, last_id);
    END IF;
    RETURN NULL;
END; END",
        names = names(plan),
        save = list(SETTINGS, ", ", |(name, _)| format!("current_setting('{name}')")),
        change = list(SETTINGS, ", ", |(name, value)| format!("set_config('{name}', '{value}', true)")),
        restore = list(SETTINGS.iter().zip(1..), ", ", |((name, _), place)| format!("set_config('{name}', settings[{place}], true)")),
        sequence = literal(&sequence(id)),
        sequence_name = literal(&id.name("lastval")),
    )
}

fn shortcut(plan: &Plan) -> String {
    format!(
        "
    IF TG_OP = 'UPDATE' THEN BEGIN
        IF record_image_eq(ROW({}), ROW({})) THEN RETURN NULL; END IF;
    EXCEPTION WHEN undefined_column OR datatype_mismatch THEN NULL;
    END; END IF;",
        fields(plan, "old"),
        fields(plan, "new"),
    )
}

/// The triggers of a nested statement fire before those of the statement around it, so a change can be published after a
/// later one. Wherever that is possible, the stored row is read, and one more message says what it is now.
fn changes(plan: &Plan, operators: &[[String; 2]]) -> String {
    let identity = |row: &str| list(&plan.identity, ", ", |column| format!("{row} ->> {}", literal(&column.name)));
    let find_sources = find_sources(plan);
    format!(
        "IF TG_OP <> 'INSERT' THEN
        {read_old}
        {old_key}
    END IF;
    IF TG_OP <> 'DELETE' THEN
        {read_new}
        {new_key}
    END IF;
    is_same_row := TG_OP = 'UPDATE' AND ARRAY[{old_identity}] = ARRAY[{new_identity}];
    IF is_same_row AND old_row <> new_row THEN
        {updated};
    END IF;
    IF NOT is_same_row AND TG_OP <> 'INSERT' THEN
        {deleted};
        -- A row that this transaction has created before may have this key.
        IF current_setting('queuebox.created', true) = 'on' AND NOT row_security_active(TG_RELID) THEN
            {look_up_old}
            IF ARRAY[{stored_identity}] = ARRAY[{old_identity}] THEN
                {created_again};
            END IF;
        END IF;
    END IF;
    IF NOT is_same_row AND TG_OP <> 'DELETE' THEN
        {created};
        PERFORM set_config('queuebox.created', 'on', true);
    END IF;
    -- The row has been changed again, or only locked.
    IF TG_OP <> 'DELETE' AND new.xmax <> 0 AND NOT row_security_active(TG_RELID) THEN
        {look_up_new}
        IF ARRAY[{stored_identity}] <> ARRAY[{new_identity}] THEN
            {deleted_again};
        ELSIF stored_row <> new_row THEN
            {updated_again};
        END IF;
    END IF;",
        read_old = read_row(plan, "old", &find_sources),
        read_new = read_row(plan, "new", &find_sources),
        old_key = read_key(plan, "old"),
        new_key = read_key(plan, "new"),
        old_identity = identity("old_row"),
        new_identity = identity("new_row"),
        stored_identity = identity("stored_row"),
        updated = publish(plan, "updated", "new_key", "old_row", "new_row"),
        deleted = publish(plan, "deleted", "old_key", "old_row", "NULL"),
        created = publish(plan, "created", "new_key", "NULL", "new_row"),
        look_up_old = look_up(plan, operators, "old", "NULL"),
        look_up_new = look_up(plan, operators, "new", "new_row"),
        created_again = publish(plan, "created", "old_key", "NULL", "stored_row"),
        deleted_again = publish(plan, "deleted", "new_key", "new_row", "NULL"),
        updated_again = publish(plan, "updated", "new_key", "new_row", "stored_row"),
    )
}

/// Reads the row that has the primary key of `record` into `stored_row`, or else takes the value `if_unreadable`.
fn look_up(plan: &Plan, operators: &[[String; 2]], record: &str, if_unreadable: &str) -> String {
    let escaped = |text: String| text.replace('%', "%%");
    let source = |name: &str| format!("%{}$I", plan.place_of(name) + 2);
    let row = object(plan, |column| format!("{}, t.{}", escaped(literal(&column.name)), source(&column.name)));
    let is_wanted = list(operators, " AND ", |[name, schema]| {
        format!("t.{0} OPERATOR({1}.=) ($1).{0}", source(name), escaped(DIALECT.quoted(schema)))
    });
    format!(
        "BEGIN
            EXECUTE format({}, VARIADIC array_prepend(TG_RELID::regclass::text, sources))
               INTO stored_row USING {record};
        EXCEPTION WHEN syntax_error_or_access_rule_violation OR data_exception THEN stored_row := {if_unreadable};
        END;",
        literal(&format!("SELECT {row} FROM ONLY %1$s t WHERE {is_wanted}"))
    )
}

/// The columns of an event are texts in `new_row`.
struct InNewRow;

impl Spelling for InNewRow {
    const OBJECT: &str = "jsonb_build_object";

    fn text(&self, column: &Column) -> String {
        format!("(new_row ->> {})", literal(&column.name))
    }

    fn bytes(&self, column: &Column, is_binary: bool) -> String {
        let text = self.text(column);
        if is_binary { format!("{text}::bytea") } else { format!("convert_to({text}, 'UTF8')") }
    }

    fn trace_parent(&self, text: &str) -> String {
        format!("substring({text} FROM {TRACE_PARENT})")
    }
}

fn copy(plan: &Plan, events: &Events) -> String {
    format!("{}\n    {};", read_row(plan, "new", &find_sources(plan)), plan.copy(events, &InNewRow))
}

pub(super) fn fields(plan: &Plan, record: &str) -> String {
    list(&plan.columns, ", ", |column| format!("{record}.{}", DIALECT.quoted(&column.name)))
}

/// The recorded names of the columns, as an array.
pub(super) fn names(plan: &Plan) -> String {
    format!("ARRAY[{}]", list(&plan.columns, ", ", |column| literal(&column.name)))
}

fn object(plan: &Plan, member: impl Fn(&Column) -> String) -> String {
    list(plan.columns.chunks(MEMBERS_MAX), " || ", |columns| {
        format!("jsonb_build_object({})", list(columns, ", ", &member))
    })
}

/// Fills `sources`. A column that is gone gets NULL, and fails the write if its message would be useless without it.
///
/// A restored dump may number the columns differently. It creates the function before the table, which a script never does.
fn find_sources(plan: &Plan) -> String {
    format!(
        "sources := ARRAY(
                SELECT (SELECT a.attname::text FROM pg_attribute a
                         WHERE a.attrelid = g.tgrelid AND NOT a.attisdropped
                           AND (a.attname = c.name OR a.attnum::text = TG_ARGV[c.place - 1] AND g.tgfoid > g.tgrelid)
                         ORDER BY a.attname = c.name DESC LIMIT 1)
                  FROM unnest({names}) WITH ORDINALITY AS c(name, place), pg_trigger g
                 WHERE g.tgrelid IN (SELECT TG_RELID UNION SELECT pg_partition_ancestors(TG_RELID))
                   AND g.tgname = TG_NAME AND g.tgparentid = 0
                 ORDER BY c.place);
            IF array_position(sources, NULL) <= {needed} THEN
                RAISE undefined_column USING
                    MESSAGE = format('QueueBox cannot publish %I without its column %I', TG_TABLE_NAME, ({names})[array_position(sources, NULL)]),
                    HINT = 'Run queuebox trigger --list.';
            END IF;",
        names = names(plan),
        needed = plan.identity.len(),
    )
}

/// Fills `old_row` or `new_row` from that record. The statement `find_sources` runs if it can't be read at once.
pub(super) fn read_row(plan: &Plan, record: &str, find_sources: &str) -> String {
    let cast = if plan.events.is_some() { "::text" } else { "" };
    let member = |cast: &str| {
        format!(
            "EXECUTE format('SELECT $2 || jsonb_build_object($3, ($1).%I{cast})', sources[column_number])
                   INTO {record}_row USING {record}, {record}_row, ({})[column_number]",
            names(plan)
        )
    };
    format!(
        "BEGIN
            {record}_row := {object};
        EXCEPTION WHEN OTHERS THEN
            -- A column has another name or type now, or a value that jsonb cannot hold, such as U+0000 in json.
            {find_sources}
            {record}_row := jsonb_build_object();
            FOR column_number IN 1..{count} LOOP CONTINUE WHEN sources[column_number] IS NULL; BEGIN
                {as_it_is};
            EXCEPTION WHEN OTHERS THEN
                {as_text};
            END; END LOOP;
        END;",
        object = object(plan, |it| format!("{}, {record}.{}{cast}", literal(&it.name), DIALECT.quoted(&it.name))),
        count = plan.columns.len(),
        as_it_is = member(cast),
        as_text = member("::text"),
    )
}

/// Fills `old_key` or `new_key` from that row.
pub(super) fn read_key(plan: &Plan, record: &str) -> String {
    format!(
        "{record}_key := concat({key});
        IF length({record}_key) > {max} THEN
            {record}_key := left({record}_key, {max} - 32) || left(encode(sha256(convert_to({record}_key, 'UTF8')), 'hex'), 32);
        END IF;",
        key = plan.key_parts(|column| format!("{record}_row ->> {}", literal(&column.name))).join(", "),
        max = plan.key_max,
    )
}

pub(super) fn payload(plan: &Plan, old: &str, new: &str) -> String {
    let json = format!("jsonb_build_object('old', {old}, 'new', {new})");
    if plan.payload_type == "bytea" { format!("convert_to({json}::text, 'UTF8')") } else { json }
}

pub(super) fn publish(plan: &Plan, event: &str, key: &str, old: &str, new: &str) -> String {
    format!("{} VALUES ({})", plan.insert, plan.values(event, key, &payload(plan, old, new)))
}
