"""Writes a picture of every page to a directory: light, dark, and at a phone's width."""

import sys

from playwright.sync_api import expect
from shop import PAGES, Shop
from tab import DESKTOP, PHONE, Tab, chromium


def shoot(tab, name):
    expect(tab.page.locator(".loading")).to_have_count(0)
    for variant, size, theme in [("phone", PHONE, "light"), ("dark", DESKTOP, "dark"), ("light", DESKTOP, "light")]:
        tab.page.set_viewport_size(size)
        tab.page.emulate_media(color_scheme=theme)
        tab.page.screenshot(path=f"{sys.argv[1]}/{name}-{variant}.png")


with Shop() as shop, chromium() as browser:
    shop.start()
    with Tab(browser, shop.address) as tab:
        tab.log_in()
        for name, (path, text) in PAGES.items():
            tab.open(path)
            tab.sees(text)
            shoot(tab, name)
        tab.open(PAGES["key"][0])
        tab.click("Edit")
        tab.fill("Value", tab.field("Value").input_value().replace("40", "60"))
        tab.click("Review changes")
        tab.command()
        shoot(tab, "diff")
        shop.databases.kill_primary()
        tab.open("")
        tab.main.get_by_role("link", name="acknowledge").click()
        tab.sees("succeeded")
        shoot(tab, "recovery")
