import pytest
from cluster import Agent, eventually
from shop import Shop
from tab import Tab, chromium


def pytest_collection_modifyitems(items):
    """The tests share one system. Those that kill parts of it come last."""
    items.sort(key=lambda item: item.path.stem in ("test_databases", "test_libraries", "test_servers"))


@pytest.fixture(scope="session")
def browser():
    with chromium() as browser:
        yield browser


@pytest.fixture(scope="session")
def shop():
    with Shop() as shop:
        shop.start()
        yield shop


@pytest.fixture(scope="session")
def operator(browser, shop):
    with Tab(browser, shop.address) as tab:
        tab.log_in()
        yield tab


@pytest.fixture
def tab(operator):
    """The tab of somebody who may do everything."""
    yield operator
    operator.open("nowhere")
    operator.check()


@pytest.fixture
def visitor(browser, shop):
    """A new tab, without a token."""
    with Tab(browser, shop.address) as tab:
        yield tab


@pytest.fixture
def lone(tmp_path):
    """An empty server without ACLs, which has the UI at /admin/console/."""
    with Agent(tmp_path, "lone", "-server", "-bootstrap-expect=1", "-ui-content-path=/admin/console/") as agent:
        eventually(lambda: agent.api("health/node/lone"))
        yield agent
