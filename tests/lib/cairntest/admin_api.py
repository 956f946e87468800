"""A client of the admin API that holds each response against the node's own OpenAPI description."""

import http.client
import json
import re
from typing import Any, Dict, Iterator, NamedTuple, Optional, Tuple

_TYPES = {"object": dict, "array": list, "string": str, "integer": int, "number": float, "boolean": bool,
          "null": type(None)}


class Reply(NamedTuple):
    status: int
    body: Any


def mismatches(value: Any, schema: Dict[str, Any], schemas: Dict[str, Any], where: str = "") -> Iterator[str]:
    """Stricter than JSON Schema: a member that is not described is a mismatch."""
    if "$ref" in schema:
        schema = schemas[schema["$ref"].rsplit("/", 1)[1]]
    if "anyOf" in schema:
        yield from min((list(mismatches(value, one, schemas, where)) for one in schema["anyOf"]), key=len)
        return
    kinds = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
    if type(value) not in [_TYPES[kind] for kind in kinds] or value not in schema.get("enum", [value]):
        yield f"{where} is {value!r}"
    elif isinstance(value, list):
        for item in value:
            yield from mismatches(item, schema["items"], schemas, where + "[]")
    elif isinstance(value, dict) and len(schema) > 1:
        yield from (f"{where}.{name} is missing" for name in schema.get("required", []) if name not in value)
        for name, member in value.items():
            described = schema.get("properties", {}).get(name, schema.get("additionalProperties"))
            if described:
                yield from mismatches(member, described, schemas, f"{where}.{name}")
            else:
                yield f"{where}.{name} is not described"


class AdminApi:
    def __init__(self, node: Any, token: Optional[str] = None) -> None:
        self.node = node
        self.token = token or node.ready["admin_token"]
        self.description = self.send("GET", "/v1/openapi.json").body

    def operations(self) -> Iterator[Tuple[str, str, Dict[str, Any]]]:
        for path, item in self.description["paths"].items():
            yield from ((method.upper(), path, one) for method, one in item.items() if method != "parameters")

    def send(self, method: str, path: str, body: Any = None, headers: Optional[Dict[str, str]] = None) -> Reply:
        connection = http.client.HTTPConnection(self.node.endpoint("admin"), timeout=90)
        try:
            connection.request(method, path, None if body is None else json.dumps(body),
                               {"Authorization": f"bearer {self.token}", **(headers or {})})
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        is_json = response.headers["Content-Type"] == "application/json"
        return Reply(response.status, json.loads(text) if is_json else text)

    def call(self, method: str, path: str, body: Any = None, headers: Optional[Dict[str, str]] = None) -> Reply:
        reply = self.send(method, path, body, headers)
        route = path.split("?")[0]
        operation, = (one for its_method, pattern, one in self.operations()
                      if its_method == method and re.fullmatch(re.sub(r"\{\w+\}", "[^/]+", pattern), route))
        components = self.description["components"]
        described = operation["responses"].get(str(reply.status), components["responses"]["Error"])
        content, = described["content"].values()
        if wrong := list(mismatches(reply.body, content["schema"], components["schemas"])):
            raise AssertionError(f"{method} {path}: {reply.status} differs from the description: {wrong}")
        return reply

    def ok(self, method: str, path: str, body: Any = None, headers: Optional[Dict[str, str]] = None) -> Any:
        reply = self.call(method, path, body, headers)
        if reply.status >= 300:
            raise AssertionError(f"{method} {path}: {reply}")
        return reply.body

    def new_token(self, name: str, role: str, **more: Any) -> str:
        return str(self.ok("POST", "/v1/tokens", {"name": name, "role": role, **more})["token"])
