"""Hashable snapshots of the mutable attributes of a `Spec`. Instances with equal snapshots behave alike.

A snapshot is a tree. Its leaves are values that cannot change, and its nodes are `(type, content, is_flat)`. Only
a container can be flat: it then has nothing but leaves. Pickles would not do: equal states get different pickles, so
the search would not see that two orders lead to one state.

A dict remembers the order of its keys, so two insertions that commute still give two states. A snapshot can leave that
order out of its comparisons for as long as the class never looks at it: see `Watched`.
"""

from collections.abc import Collection, Container, Iterable
from contextvars import ContextVar
from dataclasses import dataclass, field
from enum import Enum
from types import BuiltinFunctionType, FunctionType, ModuleType
from typing import Any, NoReturn

from capsize.checker.spec.definition import Spec
from capsize.checker.spec.ids import GUARDED_TYPES, MARK, Substitution

_LEAVES = frozenset({type(None), int, str, bytes}) | GUARDED_TYPES
"""Without bool and float, because True and 1.0 equal 1."""
_SHARED, _AGAIN, _SELF = "shared", "again", "self"
"""Nodes for the first and for each later reference to one mutable object, and for the instance itself."""
NODE_COST = 20
"""A container takes about as long to copy as this many leaves."""

Snapshot = tuple[tuple[str, Any], ...]


class OrderMatters(BaseException):
    """The class looked at the order of a dict in the attribute `args[0]`."""


looked_at: ContextVar[list[str]] = ContextVar("looked_at")
"""During a call of a method: the attributes for which OrderMatters was raised. The class may catch the exception."""


class _Deferred(tuple[Any, ...]):
    """A node in a `Watched` dict that is restored only if the class reads it. It has no unknown id, alias or self."""

    __slots__ = ()


_UNCHANGED = _LEAVES | {_Deferred}


class Watched(dict[Any, Any]):
    """The dict of an `attribute`, which the class has used only by its keys.

    Its order may be that of another, otherwise equal state, so it raises OrderMatters if the class iterates over it.
    A step pays only for the values that it reads.
    """

    __slots__ = ("attribute",)
    attribute: str

    def load(self, key: Any) -> None:
        """Restore the value of a key, if that was deferred."""
        if type(node := super().get(key)) is _Deferred:
            self[key] = _restore(tuple(node), self.attribute, {})

    def unordered_items(self) -> Iterable[tuple[Any, Any]]:
        """Return the entries for a use to which their order does not matter."""
        for key, _ in super().items():
            self.load(key)
        return super().items()

    def _refuse(self, *arguments: Any) -> NoReturn:
        looked_at.get([]).append(self.attribute)
        raise OrderMatters(self.attribute)

    __iter__ = __reversed__ = __repr__ = __eq__ = __ne__ = __or__ = __ror__ = _refuse
    copy = items = keys = popitem = values = _refuse

    def __getitem__(self, key: Any) -> Any:
        self.load(key)
        return super().__getitem__(key)

    def get(self, key: Any, default: Any = None) -> Any:
        self.load(key)
        return super().get(key, default)

    def setdefault(self, key: Any, default: Any = None) -> Any:
        self.load(key)
        return super().setdefault(key, default)

    def pop(self, key: Any, *default: Any) -> Any:
        self.load(key)
        return super().pop(key, *default)


@dataclass(frozen=True, slots=True)
class _Reference:
    """An object that is not copied. It may equal another one, or have no hash."""

    address: int
    value: Any = field(compare=False)


class _Entries(frozenset[Any]):
    """The entries of a dict, which compare without their order."""

    __slots__ = ("in_order",)
    in_order: tuple[Any, ...]


class Saver:
    """Takes one snapshot. Dicts keep their order, except `unordered` attributes.

    The objects whose addresses are in `constants` are not copied. `substitution` is needed if the state may have
    stand-ins. Afterwards, `size` measures the snapshot in leaves.
    """

    def __init__(
        self, unordered: Container[str] = (), constants: Container[int] = (), substitution: Substitution | None = None
    ) -> None:
        self.size = 0
        self._unordered, self._constants, self._substitution = unordered, constants, substitution
        self._instance: Spec | None = None
        self._self_references = 0
        self._visited: dict[int, Any] = {}
        self._shared: dict[int, int] = {}

    def save(self, instance: Spec) -> Snapshot:
        """Return the snapshot. Raises TypeError for a value that cannot be copied."""
        self._instance = instance
        snapshot = self._attributes(instance)
        if self._shared:  # only now is it known which first references need a label
            self._visited = {}
            snapshot = self._attributes(instance)
        return snapshot

    def _attributes(self, instance: Spec) -> Snapshot:
        saved: list[tuple[str, Any]] = []
        for name, value in sorted(vars(instance).items()):
            saved.append((name, self._save(value, is_table=name in self._unordered)))
        return tuple(saved)

    def _save(self, value: Any, *, is_table: bool = False) -> Any:
        kind: type = type(value)
        if kind in _UNCHANGED:
            return value if self._substitution is None else self._substitution.apply(value)
        if kind is tuple or kind is frozenset:
            return self._collection(kind, value)
        if kind is float:
            return None, value, repr(value)  # 0.0 equals -0.0
        if value is self._instance:
            self._self_references += 1
            return _SELF, None, None
        if isinstance(value, bool | Enum):
            return None, value, kind
        if _is_code(value) or id(value) in self._constants:
            return _Reference, _Reference(id(value), value), None
        address = id(value)
        if address in self._visited:
            return _AGAIN, self._shared.setdefault(address, len(self._shared)), None
        self._visited[address] = value
        if kind is dict or kind is Watched:
            node = self._dict(value, keeps_order=not is_table)
        elif kind is list or kind is set:
            node = self._collection(kind, value)
        else:
            node = self._object(value)
        return (_SHARED, (self._shared[address], node), None) if address in self._shared else node

    def _items(self, items: Collection[Any]) -> Collection[Any]:
        """Return the snapshots of `items`; `items` itself if all are leaves."""
        self.size += len(items)
        if self._substitution is not None and not self._has_no_stand_in(items):
            return [self._save(item) for item in items]
        if _LEAVES.issuperset(map(type, items)):
            return items
        return [item if type(item) in _LEAVES else self._save(item) for item in items]

    @staticmethod
    def _has_no_stand_in(items: Collection[Any]) -> bool:
        return _LEAVES.issuperset(map(type, items)) and MARK not in repr(items)

    def _collection(self, kind: type, value: Collection[Any]) -> Any:
        self.size += NODE_COST
        items = self._items(value)
        content: Collection[Any] = tuple(items) if kind is list or kind is tuple else frozenset(items)
        if items is not value and (self._shared or len(content) < len(items)):
            content = tuple(items)  # aliases need their order, and two objects in a set may have equal attributes
        return kind, content, items is value or tuple not in map(type, items)

    def _dict(self, value: Any, *, keeps_order: bool) -> Any:
        self.size += NODE_COST
        if keeps_order and type(value) is Watched:  # it has moved here from its attribute
            raise OrderMatters(value.attribute)
        names = self._items(dict.keys(value))
        items: Collection[Any] = dict.values(value)
        if keeps_order or self._shared:
            items = self._items(items)
        else:
            kept = _UNCHANGED if self._substitution is None else {_Deferred}
            items = [item if type(item) in kept else self._defer(item) for item in items]
        is_flat = tuple not in map(type, names) and tuple not in map(type, items)
        entries = tuple(zip(names, items, strict=True))
        if keeps_order:
            return dict, entries, is_flat
        content = _Entries(entries)
        if len(content) < len(entries):  # two objects with equal attributes are keys
            content = _Entries(enumerate(entries))
        content.in_order = entries
        return Watched, content, is_flat

    def _defer(self, value: Any) -> Any:
        before = self._references()
        node = self._save(value)
        return _Deferred(node) if type(node) is tuple and self._references() == before else node

    def _references(self) -> int:
        return self._self_references + (0 if self._substitution is None else len(self._substitution.unknown))

    def _object(self, value: Any) -> Any:
        """Take any other object apart as `copy` and `pickle` do."""
        if isinstance(value, Spec):
            raise TypeError("the state refers to another Spec")
        make, arguments, state, items, entries = (*value.__reduce_ex__(4), None, None, None)[:5]
        if not hasattr(value, "__setstate__"):
            parts = state if isinstance(state, tuple) else (state,)  # attributes, and perhaps slots
            state = tuple(each for part in parts if part for entry in part.items() for each in entry)
        flat_entries = tuple(each for entry in entries or () for each in entry)
        return object, (make, self._save(arguments), self._save((state, tuple(items or ()), flat_entries))), None


def _is_code(value: Any) -> bool:
    """Return whether a value is a class, a module, a function or a bare `object()`, but no method of some object."""
    if isinstance(value, BuiltinFunctionType):
        return isinstance(value.__self__, ModuleType | type | None)
    if isinstance(value, FunctionType) and any(
        isinstance(cell.cell_contents, Spec) for cell in value.__closure__ or ()
    ):
        raise TypeError("the state holds a function that uses self")
    return isinstance(value, type | ModuleType | FunctionType) or type(value) is object


def restore(cls: type[Spec], snapshot: Snapshot) -> Spec:
    """Return a new instance with the attributes of a snapshot."""
    instance = object.__new__(cls)
    shared: dict[int | str | None, Any] = {_SELF: instance}
    for name, node in snapshot:
        vars(instance)[name] = _restore(node, name, shared)
    return instance


def _restore(node: Any, attribute: str, shared: dict[int | str | None, Any], label: int | None = None) -> Any:
    """Return the value of a node. A container is in `shared` before it is filled, as its items may refer to it."""
    if type(node) is not tuple:
        return node
    kind, content, is_flat = node
    if kind is None:
        return content
    if kind is _Reference:
        return content.value
    if kind is _SELF:
        return shared[_SELF]
    if kind is _AGAIN:
        return shared[content]
    if kind is _SHARED:
        return _restore(content[1], attribute, shared, content[0])
    if kind is object:
        make, arguments, parts = content
        value = shared[label] = make(*_restore(arguments, attribute, shared))
        _fill(value, *_restore(parts, attribute, shared))
        return value
    if kind is dict or kind is Watched:
        value = shared[label] = kind()
        if isinstance(value, Watched):
            value.attribute, content = attribute, content.in_order
        if not is_flat:
            content = [(_restore(name, attribute, shared), _restore(item, attribute, shared)) for name, item in content]
        value.update(content)
        return value
    items = content if is_flat else (_restore(item, attribute, shared) for item in content)
    if kind is list:
        value = shared[label] = []
        value.extend(items)
    elif kind is set:
        value = shared[label] = set[Any]()
        value.update(items)
    else:
        value = shared[label] = kind(items)
    return value


def _fill(value: Any, state: Any, items: Iterable[Any], entries: tuple[Any, ...]) -> None:
    if not hasattr(value, "__setstate__"):
        for name, item in zip(state[::2], state[1::2], strict=True):
            object.__setattr__(value, name, item)
    elif state is not None:
        value.__setstate__(state)
    for item in items:
        value.append(item)
    for name, item in zip(entries[::2], entries[1::2], strict=True):
        value[name] = item
