-- Publishes the changes of orders, with these columns: id, status.
-- Run this with sqlite3 -bail.
PRAGMA busy_timeout = 60000;
BEGIN IMMEDIATE;

-- This insert is rolled back. If the outbox refuses it, the triggers would fail your writes.
SAVEPOINT trial;
INSERT INTO "outbox" ("topic", "key", "payload") VALUES ('orders.created',
            'trial',
            '{}');
ROLLBACK TO trial;

DROP TRIGGER IF EXISTS "queuebox_orders_75ef4524_insert";
DROP TRIGGER IF EXISTS "queuebox_orders_75ef4524_update";
DROP TRIGGER IF EXISTS "queuebox_orders_75ef4524_delete";
CREATE TRIGGER "queuebox_orders_75ef4524_insert" AFTER INSERT ON "orders" BEGIN
    INSERT INTO "outbox" ("topic", "key", "payload") SELECT 'orders.created',
            (SELECT CASE WHEN length(k) > 255 THEN substr(k, 1, 127) || substr(k, -127) ELSE k END FROM (SELECT 'orders' || ':' || coalesce(CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, '') AS k)),
            json_object('old', NULL, 'new', json_object('id', CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, 'status', CASE WHEN typeof(NEW."status") = 'blob' THEN hex(NEW."status") WHEN typeof(NEW."status") = 'text' OR NEW."status" IN (9e999, -9e999) THEN NEW."status" || '' ELSE NEW."status" END));
END;
CREATE TRIGGER "queuebox_orders_75ef4524_update" AFTER UPDATE ON "orders"
WHEN json_object('id', CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, 'status', CASE WHEN typeof(OLD."status") = 'blob' THEN hex(OLD."status") WHEN typeof(OLD."status") = 'text' OR OLD."status" IN (9e999, -9e999) THEN OLD."status" || '' ELSE OLD."status" END) <> json_object('id', CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, 'status', CASE WHEN typeof(NEW."status") = 'blob' THEN hex(NEW."status") WHEN typeof(NEW."status") = 'text' OR NEW."status" IN (9e999, -9e999) THEN NEW."status" || '' ELSE NEW."status" END) BEGIN
    INSERT INTO "outbox" ("topic", "key", "payload") SELECT 'orders.updated',
            (SELECT CASE WHEN length(k) > 255 THEN substr(k, 1, 127) || substr(k, -127) ELSE k END FROM (SELECT 'orders' || ':' || coalesce(CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, '') AS k)),
            json_object('old', json_object('id', CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, 'status', CASE WHEN typeof(OLD."status") = 'blob' THEN hex(OLD."status") WHEN typeof(OLD."status") = 'text' OR OLD."status" IN (9e999, -9e999) THEN OLD."status" || '' ELSE OLD."status" END), 'new', json_object('id', CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, 'status', CASE WHEN typeof(NEW."status") = 'blob' THEN hex(NEW."status") WHEN typeof(NEW."status") = 'text' OR NEW."status" IN (9e999, -9e999) THEN NEW."status" || '' ELSE NEW."status" END))
     WHERE 'orders' || ':' || coalesce(CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, '') = 'orders' || ':' || coalesce(CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, '');
    INSERT INTO "outbox" ("topic", "key", "payload") SELECT 'orders.deleted',
            (SELECT CASE WHEN length(k) > 255 THEN substr(k, 1, 127) || substr(k, -127) ELSE k END FROM (SELECT 'orders' || ':' || coalesce(CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, '') AS k)),
            json_object('old', json_object('id', CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, 'status', CASE WHEN typeof(OLD."status") = 'blob' THEN hex(OLD."status") WHEN typeof(OLD."status") = 'text' OR OLD."status" IN (9e999, -9e999) THEN OLD."status" || '' ELSE OLD."status" END), 'new', NULL)
     WHERE NOT 'orders' || ':' || coalesce(CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, '') = 'orders' || ':' || coalesce(CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, '');
    INSERT INTO "outbox" ("topic", "key", "payload") SELECT 'orders.created',
            (SELECT CASE WHEN length(k) > 255 THEN substr(k, 1, 127) || substr(k, -127) ELSE k END FROM (SELECT 'orders' || ':' || coalesce(CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, '') AS k)),
            json_object('old', NULL, 'new', json_object('id', CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, 'status', CASE WHEN typeof(NEW."status") = 'blob' THEN hex(NEW."status") WHEN typeof(NEW."status") = 'text' OR NEW."status" IN (9e999, -9e999) THEN NEW."status" || '' ELSE NEW."status" END))
     WHERE NOT 'orders' || ':' || coalesce(CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, '') = 'orders' || ':' || coalesce(CASE WHEN typeof(NEW."id") = 'blob' THEN hex(NEW."id") WHEN typeof(NEW."id") = 'text' OR NEW."id" IN (9e999, -9e999) THEN NEW."id" || '' ELSE NEW."id" END, '');
END;
CREATE TRIGGER "queuebox_orders_75ef4524_delete" AFTER DELETE ON "orders" BEGIN
    INSERT INTO "outbox" ("topic", "key", "payload") SELECT 'orders.deleted',
            (SELECT CASE WHEN length(k) > 255 THEN substr(k, 1, 127) || substr(k, -127) ELSE k END FROM (SELECT 'orders' || ':' || coalesce(CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, '') AS k)),
            json_object('old', json_object('id', CASE WHEN typeof(OLD."id") = 'blob' THEN hex(OLD."id") WHEN typeof(OLD."id") = 'text' OR OLD."id" IN (9e999, -9e999) THEN OLD."id" || '' ELSE OLD."id" END, 'status', CASE WHEN typeof(OLD."status") = 'blob' THEN hex(OLD."status") WHEN typeof(OLD."status") = 'text' OR OLD."status" IN (9e999, -9e999) THEN OLD."status" || '' ELSE OLD."status" END), 'new', NULL);
END;
COMMIT;
