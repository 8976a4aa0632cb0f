"""I18 under writes, commands, deploys and faults in any order."""

import random
from dataclasses import replace

import pytest

from tests.model.harness.proxy import Proxy, pair
from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.models.deploy_models import on_the_alias
from tests.model.models.pair_models import PairDeploys, Pairs
from tests.support.commands import run_command
from tests.support.fakes import POISON
from tests.support.pem import ISSUER, NEW, OLD, THIRD, make_pair

SAME_KEY = make_pair("www.example.net", ISSUER, key=OLD.private_key)
COMMANDS = ["pause", "resume", "rollback", "retry"]
SEEDS = [*range(4), *(pytest.param(seed, marks=pytest.mark.acceptance) for seed in range(4, 12))]


@pytest.mark.parametrize("seed", SEEDS)
def test_no_order_of_writes_commands_and_deploys_splits_the_pair(seed):
    """Whatever came before, a sound pair is rolled out in the end."""
    draw = random.Random(seed)
    proxy = Proxy(path=draw.choice(["", "tls"]), **pair(OLD, password="old"))
    pairs = [OLD, NEW, THIRD, SAME_KEY]
    steps = [
        lambda: proxy.write(**pair(draw.choice(pairs))),
        lambda: proxy.write(**pair(draw.choice(pairs), password=POISON)),
        lambda: proxy.write(crt=draw.choice(pairs).cert),
        lambda: proxy.write(key=draw.choice(pairs).key),
        lambda: proxy.write(password=f"p{draw.random()}"),
        lambda: run_command(proxy, f"{draw.choice(COMMANDS)} {draw.choice(['crt', 'key'])}"),
        lambda: proxy.swarm.edit(proxy.api, proxy.name_aliases),
        proxy.restart,
    ]
    for _ in range(12):
        draw.choice(steps)()
        proxy.seconds_pass(draw.choice([1, 3, 15]))
    for name in ("crt", "key"):
        run_command(proxy, f"resume {name}")
    last = pair(make_pair("www.example.net", ISSUER), password="last")
    proxy.write(**last)
    proxy.cycles_come_to_rest()
    assert proxy.files() == last
    assert proxy.alias("crt") == last["crt"]


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("model", [Pairs, PairDeploys])
def test_a_few_random_examples(model, seed):
    run(model, seed, steps=30)


@in_batches
@pytest.mark.parametrize("model", [Pairs, PairDeploys])
def test_many_random_examples(model, batch):
    run_batch(model, batch, examples=100, steps=30)


@pytest.mark.parametrize(
    ("rule", "complaint"),
    [
        ("bridge.decide.versions.pairs.split_pairs", "which do not fit"),
        ("bridge.decide.aliases.switch.holds_to_keep_pairs", "the aliases hold"),
    ],
)
def test_the_judge_finds_a_split_pair(monkeypatch, rule, complaint):
    model = on_the_alias(PairDeploys)
    monkeypatch.setattr(rule, lambda *_, **__: [])
    if "aliases" in rule:
        model.swarm.remove_service(model.ids["b"])  # no service then holds the certificate up
        model.desired = replace(
            model.desired, secrets=tuple(replace(s, services=()) for s in model.desired.secrets)
        )
    with pytest.raises(AssertionError, match=complaint):
        model.a_whole_rotation("db", "good")
