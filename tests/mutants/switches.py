"""Turns one planted change on, or notes the changes that would alter a value in a test."""

turned_on = None
"""The number of the change that is in force."""
compares = False
"""Whether a change is noted only if its value differs; otherwise, whenever it is reached."""
noted = set()


def is_on(number):
    noted.add(number)
    return number == turned_on


def value(number, before, after):
    if number in noted or not compares:
        return after() if is_on(number) else before()
    result = before()
    try:
        if after() != result:
            noted.add(number)
    except Exception:  # noqa: BLE001 - any error is a difference
        noted.add(number)
    return result
