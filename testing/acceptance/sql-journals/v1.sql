CREATE TABLE stored_tables_heads_v1 (stream {name} PRIMARY KEY, fence_view BIGINT, fence_serial BIGINT, last_event BIGINT, last_in_snapshot BIGINT, last_deleted BIGINT, write_id BIGINT);
CREATE TABLE stored_tables_events_v1 (stream {name}, number BIGINT, data {data}, PRIMARY KEY (stream, number));
CREATE TABLE stored_tables_snapshots_v1 (stream {name}, number BIGINT, data {data}, PRIMARY KEY (stream, number));
INSERT INTO stored_tables_heads_v1 VALUES ('ada', 4, 1, 3, 2, 1, -7), ('damaged', 0, 0, 1, 1, 1, 0);
INSERT INTO stored_tables_events_v1 VALUES ('ada', 2, 'two'), ('ada', 3, 'three');
INSERT INTO stored_tables_snapshots_v1 VALUES ('ada', 0, 'state');
