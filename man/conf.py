"""The settings of Sphinx for make-site.sh."""
project = "rgkvfs"
extensions = ["myst_parser"]
myst_heading_anchors = 3  # Links name headings as on GitHub.
smartquotes = False  # It would turn the two hyphens of an option into a dash.
highlight_language = "text"
suppress_warnings = ["misc.highlighting_failure"]
html_theme = "furo"
html_copy_source = False
html_show_copyright = False
html_show_sphinx = False
