-- Publishes the changes of orders, with these columns: id, status.
-- Run this with psql -v ON_ERROR_STOP=1, as the owner of the table. The trigger inserts with that role's rights.
BEGIN;
SET LOCAL search_path = pg_catalog, pg_temp;

-- This insert is rolled back. If the outbox refuses it, the triggers would fail your writes.
SAVEPOINT trial;
INSERT INTO "public"."outbox" ("topic", "key", "payload") VALUES ('orders.created',
            'trial',
            jsonb_build_object('old', NULL, 'new', NULL));
ROLLBACK TO trial;

CREATE OR REPLACE FUNCTION "public"."queuebox_orders_75ef4524_publish"() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
SET timezone = 'UTC' SET datestyle = 'ISO' SET intervalstyle = 'iso_8601' SET bytea_output = 'hex' SET extra_float_digits = 1
AS $queuebox$
DECLARE old_row jsonb; new_row jsonb; old_key text; new_key text;
BEGIN
    IF TG_OP <> 'INSERT' THEN
        BEGIN
            SELECT jsonb_object_agg(key, value) INTO old_row FROM jsonb_each(to_jsonb(old)) WHERE key = ANY (ARRAY['id', 'status']);
        EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
            -- A column has a value that jsonb cannot hold, such as U+0000 in json.
            SELECT to_jsonb(named.*) INTO old_row FROM (SELECT old."id" AS "id", old."status" AS "status") named;
        END;
        old_key := concat('orders', ':', old_row ->> 'id');
        IF length(old_key) > 255 THEN
            old_key := left(old_key, 255 - 32) || left(encode(sha256(convert_to(old_key, 'UTF8')), 'hex'), 32);
        END IF;
    END IF;
    IF TG_OP <> 'DELETE' THEN
        BEGIN
            SELECT jsonb_object_agg(key, value) INTO new_row FROM jsonb_each(to_jsonb(new)) WHERE key = ANY (ARRAY['id', 'status']);
        EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
            -- A column has a value that jsonb cannot hold, such as U+0000 in json.
            SELECT to_jsonb(named.*) INTO new_row FROM (SELECT new."id" AS "id", new."status" AS "status") named;
        END;
        new_key := concat('orders', ':', new_row ->> 'id');
        IF length(new_key) > 255 THEN
            new_key := left(new_key, 255 - 32) || left(encode(sha256(convert_to(new_key, 'UTF8')), 'hex'), 32);
        END IF;
    END IF;
    IF NOT coalesce(new_row, old_row, jsonb_build_object()) ?& ARRAY['id', 'status'] THEN
        RAISE WARNING 'a published column of % is gone; run queuebox trigger again', TG_TABLE_NAME;
    END IF;
    IF old_key = new_key AND old_row <> new_row THEN
        INSERT INTO "public"."outbox" ("topic", "key", "payload") VALUES ('orders.updated',
            new_key,
            jsonb_build_object('old', old_row, 'new', new_row));
    END IF;
    IF old_key <> coalesce(new_key, '') THEN
        INSERT INTO "public"."outbox" ("topic", "key", "payload") VALUES ('orders.deleted',
            old_key,
            jsonb_build_object('old', old_row, 'new', NULL));
    END IF;
    IF new_key <> coalesce(old_key, '') THEN
        INSERT INTO "public"."outbox" ("topic", "key", "payload") VALUES ('orders.created',
            new_key,
            jsonb_build_object('old', NULL, 'new', new_row));
    END IF;
    RETURN NULL;
END $queuebox$;
REVOKE ALL ON FUNCTION "public"."queuebox_orders_75ef4524_publish"() FROM PUBLIC;

DO $queuebox$ BEGIN LOOP BEGIN
    SET LOCAL lock_timeout = '1500ms';
    CREATE OR REPLACE TRIGGER _queuebox_orders_75ef4524_publish AFTER INSERT OR UPDATE OR DELETE ON "public"."orders"
        FOR EACH ROW EXECUTE FUNCTION "public"."queuebox_orders_75ef4524_publish"();
    EXIT;
EXCEPTION WHEN lock_not_available OR deadlock_detected THEN
    RAISE NOTICE 'the table is in use, retrying'; PERFORM pg_sleep(5);
END; END LOOP; END $queuebox$;
COMMIT;
