"""The commits of the releases, which name the folders in ``releases``."""

COMMITS = (
    "bc1d07f",
    "522fd98",
    "bbce4c0",
    "70793cf3",
    "fa833ea9",  # 0.2.0
    "c83e6de5",  # 0.3.0
    "7691b012",  # 0.4.0
    "e18580a3",  # 0.5.0
    "be3f39d9",  # 0.6.0
    "680d5e49",  # 0.7.0
    "44af99ef",  # 0.8.0
    "3f36f637",  # 0.9.0
    "e4295564",  # 0.10.0
    "4893797f",  # 0.11.0
    "9c384efc",  # 0.12.0
    "d58d3da1",  # 0.13.0
)


def since(commit):
    """Return a release and all later ones."""
    return COMMITS[COMMITS.index(commit) :]
