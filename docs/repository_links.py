"""Preprocessor of the book. Its sources are written for GitHub, and this makes their links work in the book too.

SUMMARY.md may name a page outside of docs/, such as ../clients/go/README.md. The book has it at clients/go/.
A link to any other file outside of docs/ leads to the repository, since the book does not contain that file.
"""

import json
import posixpath
import re
import sys
from collections.abc import Iterator
from typing import Any

Chapter = dict[str, Any]

# Code comes first, so that nothing in it is taken for a link.
CODE_OR_LINK = re.compile(
    r"^ *```(?s:.*?)^ *```|`[^`\n]+`|(?P<start>\]\(|^\[[^\]]+\]: )(?P<file>[^)\s#]+)",
    re.MULTILINE,
)


def chapters(items: list[Any]) -> Iterator[Chapter]:
    """Yields the chapters that have a file, at every depth."""
    for item in items:
        if isinstance(item, dict) and "Chapter" in item:
            if item["Chapter"]["source_path"]:
                yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def source(chapter: Chapter) -> str:
    """Returns the path of a chapter in the repository."""
    return posixpath.normpath(f"docs/{chapter['source_path']}")


def rewrite_links(chapter: Chapter, paths_in_book: dict[str, str], repository: str) -> None:
    files = f"{repository}/blob/main/"

    def replace(link: re.Match[str]) -> str:
        file = link["file"]
        if file is None:
            return link[0]
        if file.startswith(files):
            target = file.removeprefix(files)
        elif ":" in file:
            return link[0]
        else:
            target = posixpath.normpath(posixpath.join(posixpath.dirname(source(chapter)), file))
        if target in paths_in_book or target.startswith("docs/images/"):
            path = paths_in_book.get(target, target.removeprefix("docs/"))
            return link["start"] + posixpath.relpath(path, posixpath.dirname(chapter["path"]) or ".")
        return f"{link['start']}{files}{target}"

    chapter["content"] = CODE_OR_LINK.sub(replace, chapter["content"])


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    context, book = json.load(sys.stdin)
    pages = list(chapters(book["items"]))
    for page in pages:
        page["path"] = re.sub(r"\bREADME\.md$", "index.md", page["path"].removeprefix("../"))
    paths_in_book = {source(page): page["path"] for page in pages}
    for page in pages:
        rewrite_links(page, paths_in_book, context["config"]["output"]["html"]["git-repository-url"])
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
