"""An expiring credential for services whose tasks Swarm does not place."""

from tests.support.builders import (
    life,
    seen,
)

EXPIRING = seen(life(age=5900.0, left=100.0))
