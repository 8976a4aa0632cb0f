"""Renders the fields of a Vault version as the bytes of a Docker secret, as ``Content`` specifies.

::

    fields of a version (JSON)
        |
        |- raw       one field ------- fields.text_of -- decode (base64, base64url)
        |- json      all fields, on one line
        |- dotenv    all fields, a line each ------------ payload.dotenv
        |- template  jinja2, in a sandbox --------------- template.render_template
        v
    payload.render -- trailing_newline -- 1 to 511,999 bytes -- Concealed

``flaws`` and ``certificates`` then judge whether the files can work.

Invalid content raises ``ContentRefused``, which names fields but quotes no value (I6). Nothing is
repaired or guessed: a credential that two parsers read differently fails in production.
"""
