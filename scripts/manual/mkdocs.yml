# The manual as a site: ./dev site. hooks.py adds the pages, and takes the navigation from docs/README.md.
site_name: Lockstep
site_description: A cache cluster that speaks the Redis protocol and never loses an acknowledged write
docs_dir: assets
site_dir: ../../build/site
use_directory_urls: false
strict: true
hooks: [hooks.py]
watch: [../../README.md, ../../docs]
extra_css: [site.css]

# The site loads nothing from other hosts. Web fonts, repo_url and Mermaid would.
theme:
  name: material
  font: false
  favicon: icon.svg
  logo: icon.svg
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - media: "(prefers-color-scheme)"
      toggle: {icon: material/brightness-auto, name: Switch to light}
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: black
      toggle: {icon: material/brightness-7, name: Switch to dark}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: black
      toggle: {icon: material/brightness-4, name: Follow the system}

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.saneheaders
  - sane_lists
  - toc: {permalink: true, toc_depth: 3}

validation:
  links: {absolute_links: warn, anchors: warn, unrecognized_links: warn}
