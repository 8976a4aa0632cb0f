-- Locked accounts stay, since views, triggers, routines or events run with their rights.
DROP USER IF EXISTS '@admin@'@'%';
DROP DATABASE IF EXISTS `@tools@`;
