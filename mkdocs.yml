# The documents as a site: `make docs-site`. The navigation is docs/README.md: see docs/site.py.
site_name: vault-swarm-bridge
site_description: Rotates Docker Swarm secrets from HashiCorp Vault or OpenBao.
docs_dir: docs
site_dir: build/site
exclude_docs: "*.py"
not_in_nav: |
  /repository/
hooks: [docs/site.py]
theme:
  name: material       # supported until May 2027; its successor Zensical reads this file, but not the hooks
  font: false          # nothing is loaded from elsewhere
  features: [navigation.tabs, navigation.sections, navigation.top, navigation.footer, content.code.copy, search.highlight, toc.follow]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: indigo
      toggle: {icon: material/weather-night, name: Dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: indigo
      toggle: {icon: material/weather-sunny, name: Light}
extra_css: [site.css]
plugins: [search]
markdown_extensions:
  - tables
  - toc: {permalink: true}
  - pymdownx.highlight
  - pymdownx.superfences
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
