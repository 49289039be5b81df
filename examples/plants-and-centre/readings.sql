CREATE TABLE readings (
  time timestamptz, id text, received timestamptz NOT NULL,
  plant text NOT NULL, machine text NOT NULL, celsius double precision NOT NULL,
  PRIMARY KEY (time, id)
);
GRANT SELECT, INSERT ON readings TO writer;
GRANT CREATE ON SCHEMA public TO writer; -- for the table robustmq_places
