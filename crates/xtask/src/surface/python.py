"""Prints the public declarations of the packages in the current directory, without importing them."""

import ast
from pathlib import Path


def find(file: Path, name: str) -> ast.stmt:
    for node in ast.parse(file.read_bytes()).body:
        if getattr(node, "name", None) == name:
            return node
        if isinstance(node, ast.ImportFrom) and any(alias.name == name for alias in node.names):
            return find(file.parents[node.level - 1] / f"{node.module}.py", name)
    raise LookupError(f"{file}: {name} is neither a class nor a function")


def show(owner: str, node: ast.stmt) -> None:
    if isinstance(node, ast.AnnAssign):
        print(f"{owner}: {ast.unparse(node)}")
    elif isinstance(node, ast.If) and ast.unparse(node.test) == "TYPE_CHECKING":
        for member in node.orelse:
            show(owner, member)
    elif isinstance(node, (ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef)):
        members, node.body = node.body, []
        head = " ".join(ast.unparse(node).split()).removesuffix(":")
        # A constructor with a private parameter is not for users.
        if not node.name.startswith("_") or (node.name == "__init__" and ", _" not in head):
            print(f"{owner}: {head}")
        for member in members if isinstance(node, ast.ClassDef) else []:
            show(f"{owner}.{node.name}", member)


for path in Path().rglob("*.py"):
    module = ".".join(path.with_suffix("").parts).removesuffix(".__init__")
    for found in ast.walk(ast.parse(path.read_bytes())):
        if isinstance(found, ast.Assign) and ast.unparse(found.targets[0]) == "__all__":
            for public in ast.literal_eval(found.value):
                show(module, find(path, public))
        elif isinstance(found, ast.Call) and ast.unparse(found.func) == "parser.add_argument":
            print("manage.py", path.stem, ast.literal_eval(found.args[0]))
