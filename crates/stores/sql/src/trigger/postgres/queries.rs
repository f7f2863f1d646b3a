//! What the script and the check read in the catalog.

/// It needs no right on the table or its schema.
pub const COLUMNS: &str = "
SELECT {readable n.nspname}, {readable c.relname}, {readable a.attname}, {readable y.typname},
       {readable array_position(k.conkey, a.attnum)},
       {readable (CASE y.typcategory WHEN 'S' THEN nullif(greatest(a.atttypmod, own.typtypmod), -1) - 4 ELSE 0 END)},
       {readable (a.atthasdef OR a.attidentity <> '')::integer}, {readable (NOT a.attnotnull)::integer},
       {readable (SELECT pg_get_expr(d.adbin, d.adrelid) FROM pg_attrdef d
                   WHERE a.attgenerated <> '' AND d.adrelid = c.oid AND d.adnum = a.attnum)}
  FROM (SELECT {?}::text, {?}::text) AS wanted(schema, name)
  JOIN pg_class c ON c.relname = wanted.name
  JOIN pg_namespace n ON n.oid = c.relnamespace
  JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
  JOIN pg_type own ON own.oid = a.atttypid
  JOIN pg_type y ON y.oid = coalesce(nullif(own.typbasetype, 0), own.oid)
  LEFT JOIN pg_constraint k ON k.conrelid = c.oid AND k.contype = 'p'
 WHERE n.nspname = wanted.schema OR wanted.schema = '' AND pg_table_is_visible(c.oid)
 ORDER BY a.attnum";

/// Each partition has a copy of the trigger, which can be disabled by itself. The name is that of the function,
/// because the trigger's own is in lower case.
pub const TRIGGERS: &str = "
WITH target AS MATERIALIZED (
    SELECT c.oid, c.relnamespace, c.relowner, c.relrowsecurity, c.relforcerowsecurity, ARRAY(
               SELECT s.seqrelid FROM pg_attrdef a
                 JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = a.oid AND d.refclassid = 'pg_class'::regclass
                 JOIN pg_sequence s ON s.seqrelid = d.refobjid
                WHERE a.adrelid = c.oid) AS sequences
      FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = {?}::text AND c.relname = {?}::text
), disabled AS MATERIALIZED (
    SELECT tgfoid, min(tgrelid::regclass::text) AS name FROM pg_trigger WHERE tgenabled IN ('D', 'R') GROUP BY tgfoid
)
SELECT {readable home.nspname}, {readable p.proname}, {readable n.nspname}, {readable c.relname}, {readable p.prosrc}, {readable ''},
       {readable (CASE
           WHEN disabled.name IS NOT NULL THEN 'its trigger is disabled on ' || disabled.name
           WHEN NOT (has_schema_privilege(p.proowner, o.relnamespace, 'USAGE') AND has_any_column_privilege(p.proowner, o.oid, 'INSERT'))
             OR EXISTS (SELECT FROM unnest(o.sequences) AS q(id) WHERE NOT has_sequence_privilege(p.proowner, q.id, 'USAGE, UPDATE'))
             OR o.relrowsecurity AND (o.relforcerowsecurity OR NOT pg_has_role(p.proowner, o.relowner, 'USAGE'))
                AND NOT (SELECT rolsuper OR rolbypassrls FROM pg_roles WHERE oid = p.proowner)
                AND NOT EXISTS (SELECT FROM pg_policy y, unnest(y.polroles) AS m(id)
                                 WHERE y.polrelid = o.oid AND y.polpermissive AND y.polcmd IN ('a', '*')
                                   AND CASE WHEN m.id = 0 THEN TRUE ELSE pg_has_role(p.proowner, m.id, 'USAGE') END)
           THEN format('writes fail, because the trigger runs as %s, who may not insert into the outbox', p.proowner::regrole)
                || ' (allow that, or run the script as an administrator)'
           WHEN NOT has_table_privilege(p.proowner, s.oid, 'UPDATE')
           THEN format('writes fail, because the trigger may not use %I (run the script as an administrator)', s.relname)
           WHEN NOT has_table_privilege('public', s.oid, 'SELECT') THEN format('lastval() fails for roles that may not read %I', s.relname)
           WHEN s.oid IS NULL AND strpos(p.prosrc, 'lastval()') > 0 THEN 'the sequence of its trigger is gone, so lastval() and currval() fail'
       END)},
       {readable (CASE
           WHEN c.relkind = 'p' AND NOT has_function_privilege(c.relowner, p.oid, 'EXECUTE')
           THEN 'its owner cannot add partitions (run the script as an administrator)'
       END)},
       {readable (SELECT json_agg(a.attname ORDER BY n.place)
                    FROM unnest(string_to_array(encode(g.tgargs, 'escape'), concat(chr(92), '000'))) WITH ORDINALITY AS n(number, place)
                    LEFT JOIN pg_attribute a
                      ON a.attrelid = c.oid AND a.attnum::text = n.number AND NOT a.attisdropped
                   WHERE p.oid > c.oid)}
  FROM pg_trigger g
  JOIN pg_proc p ON p.oid = g.tgfoid
  JOIN pg_namespace home ON home.oid = p.pronamespace
  JOIN pg_class c ON c.oid = g.tgrelid
  JOIN pg_namespace n ON n.oid = c.relnamespace
  LEFT JOIN pg_class s ON s.relname = (left(p.proname, -7) || 'lastval')::name AND s.relnamespace = p.pronamespace
  LEFT JOIN disabled ON disabled.tgfoid = g.tgfoid
  LEFT JOIN target o ON true
 WHERE g.tgparentid = 0 AND starts_with(g.tgname, '_queuebox_')";

pub const GAPS: &str = "
SELECT {readable gap.kind}, {readable gap.name}, {readable (CASE gap.kind WHEN 'virtual' THEN gap.name END)}
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace, LATERAL (
       SELECT 'child', (SELECT relname::text FROM pg_class WHERE oid = inhrelid) FROM pg_inherits WHERE inhparent = c.oid AND c.relkind = 'r'
       UNION ALL SELECT 'subscription', '' FROM pg_subscription_rel WHERE srrelid = c.oid
       UNION ALL SELECT 'deferrable', '' FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p' AND condeferrable
       UNION ALL SELECT 'policy', tgname::text FROM pg_trigger
        WHERE tgrelid = c.oid AND NOT tgisinternal AND NOT starts_with(tgname, '_queuebox_') AND c.relrowsecurity AND c.relforcerowsecurity
       UNION ALL SELECT 'virtual', attname::text FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = 'v'
       UNION ALL SELECT 'replica', CASE setrole WHEN 0 THEN 'the database' ELSE setrole::regrole::text END FROM pg_db_role_setting
        WHERE 'session_replication_role=replica' = ANY (setconfig)
          AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
          AND (setrole = 0 OR has_table_privilege(setrole, c.oid, 'INSERT, UPDATE, DELETE'))
       ) AS gap(kind, name)
 WHERE n.nspname = {?}::text AND c.relname = {?}::text";

/// The application's sequences in the schema of a table that its owner may not read.
pub const FOREIGN_SEQUENCES: &str = "
SELECT {readable s.relname}
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_class s ON s.relnamespace = n.oid
 WHERE n.nspname = {?}::text AND c.relname = {?}::text AND s.relname <> 'outbox_sequence_seq'
   AND CASE WHEN s.relkind = 'S' THEN NOT has_sequence_privilege(c.relowner, s.oid, 'SELECT, USAGE') END
 ORDER BY s.relname";

/// The columns of a table's primary key, each with the schema of the `=` that its index serves.
pub const KEY_OPERATORS: &str = "
SELECT {readable a.attname}, {readable home.nspname}
  FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace JOIN pg_index i ON i.indrelid = c.oid AND i.indisprimary
 CROSS JOIN unnest(i.indkey::int2[], i.indclass::oid[]) AS k(number, class)
  JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = k.number
  JOIN pg_opclass o ON o.oid = k.class
  JOIN pg_namespace home ON home.oid = o.opcnamespace
 WHERE n.nspname = {?}::text AND c.relname = {?}::text";
