"""The page on rotating a database password, on real servers."""

import re
from concurrent.futures import ThreadPoolExecutor, wait

import psycopg
import pytest

from tests.docs.pages import blocks, for_a_test, instead, script_of, sections, steps
from tests.docs.reader import LOGIN, new_reader

__all__ = ["new_reader"]  # fixtures

pytestmark = pytest.mark.delivery

PAGE = "docs/how-to/rotate-a-database-password.md"


@pytest.fixture
def shop(clean):
    """A PostgreSQL whose user `app` owns the database `shop`."""
    clean.execute("create role app login password 'present/password'")
    clean.execute("create database shop owner app")
    yield clean
    clean.execute("drop database shop with (force)")
    clean.execute("drop role if exists app_a, app_b, app")


def test_two_users_take_turns_and_no_login_fails(new_reader, shop):
    reader = new_reader()
    swarm = reader.swarm
    reader.environ |= shop.environ()
    reader.vault.write("secret", "shop/db", password="first")
    entry = "  db_password: {kv: {mount: secret, path: shop/db, field: password}, alias: true}\n"
    reader.edit("secrets:\n", f"secrets:\n{entry}")
    _, _, stack, _ = blocks(sections("README.md")["Deploy"])
    deliver, write, revoke = (script_of(PAGE, step) for step in steps(PAGE))
    deliver = instead(deliver, {"db:5432": f"{shop.host}:{shop.port}"})
    reader.sh(LOGIN + for_a_test(stack).partition("vault-bridge sync")[0])
    reader.sh(for_a_test(deliver), password="present/password")
    swarm.wait_running("shop_api", 2)
    reader.start_bridge()
    reader.sh("vault-bridge sync")

    def urls():
        files = swarm.read("shop_api", "db_url")
        return {file for file in files if file.startswith("postgresql://")}  # else it has ended

    def migrate(url):
        """Drop the table that the former user has created, and create it again."""
        with psycopg.connect(url) as connection:
            connection.execute("drop table if exists orders; create table orders (id int)")
            return connection.execute("select session_user").fetchone()[0]

    def rotate(script):
        (former,) = urls()
        with ThreadPoolExecutor() as pool:
            rotation = pool.submit(reader.sh, script)
            while wait([rotation], timeout=0.2).not_done:
                for url in urls():
                    migrate(url)
        assert "may be revoked" in rotation.result()
        return former

    def assert_only_the_new_login_works(former, user):
        assert [migrate(url) for url in urls()] == [user]
        with pytest.raises(psycopg.OperationalError, match="authentication failed"):
            migrate(former)

    former = rotate(write)
    reader.sh(revoke)
    assert_only_the_new_login_works(former, "app_a")

    # The user in use cannot be overwritten by mistake.
    assert "already exists" in reader.sh(write, 3)

    next_user, drop = re.findall(r"`(user=\w+|DROP ROLE \w+)`", sections(PAGE)[steps(PAGE)[2]])
    former = rotate(instead(write, {"user=app_a": next_user}))
    shop.execute(drop)
    assert_only_the_new_login_works(former, "app_b")
