-- Publishes the changes of orders, with these columns: id, status.
-- Run this with the client mysql or mariadb. The triggers insert with the rights of that user, who must not be dropped.
-- Before you drop or rename one of these columns, replace or remove the triggers. Otherwise all writes fail.
SET NAMES utf8mb4;
-- After error 1205, the table was in use: run the script again.
SET SESSION sql_mode = 'STRICT_ALL_TABLES', lock_wait_timeout = 10;
USE `shop`;

-- This insert is rolled back. If the outbox refuses it, the triggers would fail your writes.
START TRANSACTION;
INSERT INTO `shop`.`outbox` (`topic`, `key`, `payload`) VALUES ('orders.created',
            'trial',
            '{}');
ROLLBACK;

LOCK TABLES `shop`.`orders` WRITE;
DROP TRIGGER IF EXISTS `shop`.`queuebox_orders_75ef4524_insert`;
DROP TRIGGER IF EXISTS `shop`.`queuebox_orders_75ef4524_update`;
DROP TRIGGER IF EXISTS `shop`.`queuebox_orders_75ef4524_delete`;
DELIMITER ;;
CREATE TRIGGER `shop`.`queuebox_orders_75ef4524_insert` AFTER INSERT ON `shop`.`orders` FOR EACH ROW BEGIN
    DECLARE old_row, new_row, old_key, new_key LONGTEXT CHARACTER SET utf8mb4;
    SET new_key = CONCAT('orders', ':', NEW.`id` + 0),
        new_row = JSON_OBJECT('id', NEW.`id` + 0, 'status', CONVERT(CONCAT(NEW.`status`, '') USING utf8mb4));
    INSERT INTO `shop`.`outbox` (`topic`, `key`, `payload`) VALUES ('orders.created',
            IF(CHAR_LENGTH(new_key) > 255, CONCAT(LEFT(new_key, 255 - 32), LEFT(SHA2(new_key, 256), 32)), new_key),
            CONCAT('{"old":', 'null', ',"new":', new_row, '}'));
END;;
CREATE TRIGGER `shop`.`queuebox_orders_75ef4524_update` AFTER UPDATE ON `shop`.`orders` FOR EACH ROW BEGIN
    DECLARE old_row, new_row, old_key, new_key LONGTEXT CHARACTER SET utf8mb4;
    SET old_key = CONCAT('orders', ':', OLD.`id` + 0),
        old_row = JSON_OBJECT('id', OLD.`id` + 0, 'status', CONVERT(CONCAT(OLD.`status`, '') USING utf8mb4));
    SET new_key = CONCAT('orders', ':', NEW.`id` + 0),
        new_row = JSON_OBJECT('id', NEW.`id` + 0, 'status', CONVERT(CONCAT(NEW.`status`, '') USING utf8mb4));
    IF CAST(old_key AS BINARY) <> CAST(new_key AS BINARY) THEN
        INSERT INTO `shop`.`outbox` (`topic`, `key`, `payload`) VALUES ('orders.deleted',
            IF(CHAR_LENGTH(old_key) > 255, CONCAT(LEFT(old_key, 255 - 32), LEFT(SHA2(old_key, 256), 32)), old_key),
            CONCAT('{"old":', old_row, ',"new":', 'null', '}'));
        INSERT INTO `shop`.`outbox` (`topic`, `key`, `payload`) VALUES ('orders.created',
            IF(CHAR_LENGTH(new_key) > 255, CONCAT(LEFT(new_key, 255 - 32), LEFT(SHA2(new_key, 256), 32)), new_key),
            CONCAT('{"old":', 'null', ',"new":', new_row, '}'));
    ELSEIF NOT (CAST(old_row AS BINARY) <=> CAST(new_row AS BINARY)) THEN
        INSERT INTO `shop`.`outbox` (`topic`, `key`, `payload`) VALUES ('orders.updated',
            IF(CHAR_LENGTH(new_key) > 255, CONCAT(LEFT(new_key, 255 - 32), LEFT(SHA2(new_key, 256), 32)), new_key),
            CONCAT('{"old":', old_row, ',"new":', new_row, '}'));
    END IF;
END;;
CREATE TRIGGER `shop`.`queuebox_orders_75ef4524_delete` AFTER DELETE ON `shop`.`orders` FOR EACH ROW BEGIN
    DECLARE old_row, new_row, old_key, new_key LONGTEXT CHARACTER SET utf8mb4;
    SET old_key = CONCAT('orders', ':', OLD.`id` + 0),
        old_row = JSON_OBJECT('id', OLD.`id` + 0, 'status', CONVERT(CONCAT(OLD.`status`, '') USING utf8mb4));
    INSERT INTO `shop`.`outbox` (`topic`, `key`, `payload`) VALUES ('orders.deleted',
            IF(CHAR_LENGTH(old_key) > 255, CONCAT(LEFT(old_key, 255 - 32), LEFT(SHA2(old_key, 256), 32)), old_key),
            CONCAT('{"old":', old_row, ',"new":', 'null', '}'));
END;;
DELIMITER ;
UNLOCK TABLES;
