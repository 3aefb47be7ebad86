"""No module imports itself through others. `make lint` checks the layers; the contracts are in pyproject.toml."""

import grimp
import networkx


def test_there_is_no_import_circle_not_even_inside_functions_or_for_types() -> None:
    imports = grimp.build_graph("capsize", cache_dir=None)
    graph = networkx.DiGraph({module: imports.find_modules_directly_imported_by(module) for module in imports.modules})
    assert graph.out_degree("capsize.checker.checker") > 0, "the links in capsize/ were not followed"
    circles = [
        " -> ".join(importer for importer, _ in networkx.find_cycle(graph.subgraph(modules)))
        for modules in networkx.strongly_connected_components(graph)
        if len(modules) > 1
    ]
    assert not circles, "\n".join(circles)
