-- Run on the first primary. Quorate's accounts are those of docs/operating/failover.md.
CREATE USER quorate IDENTIFIED BY 'secret', repl IDENTIFIED BY 'other secret';
GRANT SELECT, PROCESS, RELOAD, SUPER, EVENT, REPLICATION CLIENT, REPLICATION SLAVE, SLAVE MONITOR, BINLOG ADMIN,
  CONNECTION ADMIN, READ_ONLY ADMIN, REPLICATION MASTER ADMIN, REPLICATION SLAVE ADMIN, SET USER ON *.* TO quorate;
GRANT CREATE, INSERT, UPDATE ON quorate.* TO quorate;
GRANT REPLICATION SLAVE ON *.* TO repl;

CREATE DATABASE shop;
CREATE TABLE shop.orders (
  customer VARBINARY(100),
  number   BIGINT,
  cents    BIGINT NOT NULL,
  tries    INT NOT NULL,
  PRIMARY KEY (customer, number)
);
CREATE USER shop;
GRANT SELECT, INSERT, UPDATE ON shop.orders TO shop;
