// Sets and watches isolation levels on PostgreSQL.
import type { TestDatabase } from "./databases.ts";

/** Changes the default of new connections. */
export async function makeSerializable(database: TestDatabase): Promise<void> {
  await database.sql(`ALTER DATABASE ${database.address} SET default_transaction_isolation = 'serializable'`);
}

/** Notes each change of a message except its completion in the table `levels`. The result lists their isolation levels. */
export async function noteLevels(database: TestDatabase): Promise<() => Promise<string[]>> {
  await database.sql(`CREATE TABLE levels (change TEXT, level TEXT DEFAULT current_setting('transaction_isolation'));
    CREATE FUNCTION note_level() RETURNS trigger LANGUAGE plpgsql AS
      $$BEGIN INSERT INTO levels VALUES (OLD.state || ' to ' || NEW.state); RETURN NULL; END$$;
    CREATE TRIGGER noted AFTER UPDATE ON inbox FOR EACH ROW WHEN (NEW.state <> 'processed') EXECUTE FUNCTION note_level()`);
  return async () => (await database.sql("SELECT DISTINCT level FROM levels")).map(({ level }) => level);
}

/** Makes the first transactions that complete a message end with a serialization failure. */
export async function raiseConflicts(database: TestDatabase, place: "completion" | "commit", count: number): Promise<void> {
  await database.sql(`CREATE SEQUENCE conflicts;
    CREATE FUNCTION conflict() RETURNS trigger LANGUAGE plpgsql AS
      $$BEGIN IF nextval('conflicts') <= ${count} THEN RAISE serialization_failure; END IF; RETURN NULL; END$$;
    CREATE CONSTRAINT TRIGGER conflict AFTER UPDATE ON inbox ${place === "commit" ? "INITIALLY DEFERRED" : ""}
      FOR EACH ROW WHEN (NEW.state = 'processed') EXECUTE FUNCTION conflict()`);
}
