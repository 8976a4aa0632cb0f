"""The shop on PostgreSQL."""

import shutil
from contextlib import contextmanager

import psycopg

from tests.support.postgres import Postgres
from tests.support.shops.shop import DATABASE, USER, Shop

# The routine and the view are older than the table that they use, so that no order by age helps.
_SCHEMA = """
create extension citext;
create function total() returns bigint language plpgsql security definer
  as 'begin return (select count(*) from prices); end';
create view offers as select 1 as id;
create table orders (id serial primary key, note citext);
create table prices (id int);
create table log (id serial);
create view cheap as select id from prices;
create or replace view offers as select id from cheap;
create function record() returns trigger language plpgsql security definer
  as 'begin insert into log default values; return new; end';
create trigger recorded after insert on orders for each row execute function record();
grant select on offers, prices to reporter;
alter default privileges grant select on tables to reporter;
alter role current_user set work_mem = '8MB';
"""


class PostgresShop(Shop):
    kind = "postgresql"
    client = "psql"
    error = psycopg.Error

    def start_empty(self, folder, programs=None):
        self.server = Postgres(folder, programs)
        self.server.port = self.port
        for source, name in ((self.certificate, "server.crt"), (self.key, "server.key")):
            shutil.chown(shutil.copy(source, folder / "data" / name), "postgres")
        (folder / "data/postgresql.auto.conf").write_text("ssl = on\n")
        self.server.start()
        self.environ |= self.server.environ()

    def close(self):
        self.server.close()

    def execute(self, statements):
        self.server.execute(statements, database=DATABASE)

    def create_schema(self):
        for user in (USER, "reporter"):
            self.server.execute(f"create user \"{user}\" password '{self.password}'")
        self.server.execute(f'create database "{DATABASE}" owner "{USER}"')
        with self.connect(self.first_login) as connection:
            connection.execute(_SCHEMA)

    def connect(self, login):
        address = {"host": self.server.host, "port": self.port, "dbname": DATABASE}
        return psycopg.connect(**address, user=login[0], password=login[1], autocommit=True)

    def request(self, connection):
        connection.execute("insert into orders default values")
        connection.execute("select total(), count(*) from offers")

    def report(self):
        with self.connect(("reporter", self.password)) as connection:
            connection.execute("select from offers")

    def migrate(self, login, number):
        with self.connect(login) as connection:
            connection.execute(f"alter table orders add extra{number} int")
            connection.execute(f"create table bills{number} (id serial)")
            connection.execute("create or replace view offers as select id from cheap")
            connection.execute(f"alter function total cost {number}")

    @contextmanager
    def long_report(self):
        with self.connect(("reporter", self.password)) as connection, connection.transaction():
            connection.execute("select from prices")
            yield

    def accounts(self):
        return {name for (name,) in self.server.rows("select rolname from pg_roles")}

    def dump(self):
        self.sh(f"pg_dump --format custom --file dump {DATABASE}")

    def load_dump(self):
        self.sh(f"createdb {DATABASE}; pg_restore --no-owner --no-acl --dbname {DATABASE} dump")
