"""The page of kvbench report in Chromium."""
import json
import re

from browser import Browser
from rig import Case, run


class Report(Case):
    def test_only_equal_workloads_share_a_row_or_a_line(self):
        def report(*results):
            files = [self.work / str(number) / "run.json" for number in range(len(results))]
            for file, result in zip(files, results):
                file.parent.mkdir(exist_ok=True)
                file.write_text(json.dumps(result))
            return run("kvbench", "report", *files).stdout

        def legend_of(*results):
            legend = report(*results).partition("<figcaption>")[2].partition("</figcaption>")[0]
            return [name for name in re.findall(r">\s*([a-z][^<]*)</span>", legend) if name != "linear"]

        self.start(1)
        for tool, *options in (("chirper", "--follows", 2), ("counter", "--policy", "move"), ("counter", "-s", 2), ("bank", "--pairs")):
            a, b = (json.loads(run("kvbench", tool, "-s", 1, "-c", 2, *(("-u", 50) if tool == "chirper" else ()), "--prefix", f"{options[0]}{len(more)}:",
                                   *more, "-o", "json").stdout) for more in ((), options))
            self.assertEqual([report(a, other).count("<tr><td>") for other in (a, b)], [1, 2], options)
            old = {name: value for name, value in a.items() if name not in ("settings", "seed")}
            self.assertEqual(len(legend_of(a, {**old, "cluster": {"partitions": 8}})), 1, options)

        base = json.loads(run("kvbench", "run", "-w", "a", "-n", 100, "--clients", 1, "--seconds", 1, "-o", "json").stdout)
        for name, value, lines in ("clients", 9, ["a"]), ("driver", "redis", ["a, driver kv", "a, driver redis"]), (
                "value_bytes", 7, [f"a, value_bytes {base['settings']['value_bytes']}", "a, value_bytes 7"]):
            self.assertEqual(legend_of(base, {**base, "settings": {**base["settings"], name: value}, "cluster": {"partitions": 8}}), lines)
        paced = {**base, "settings": {**base["settings"], "loop": "open", "arrivals": "poisson"}, "cluster": {"partitions": 8}}
        self.assertEqual(legend_of(base, paced), ["a, loop closed", "a, loop open, arrivals poisson"])

    def test_each_run_has_one_name_and_one_colour_on_any_screen(self):
        self.start(1)
        result = json.loads(run("kvbench", "run", "-w", "a", "-n", 100, "--clients", 1, "--seconds", 2, "-o", "json").stdout)
        files = [self.work / f"a-folder-with-a-long-name-{number:02}" / "run.json" for number in range(18)]
        for number, file in enumerate(files):
            result["settings"]["clients"], result["cluster"]["partitions"] = 1000 + number, 1 + number // 9
            result["search"] = {"trials": [{"rate": 1000, "p99_us": 500}]} if number % 2 else None
            file.parent.mkdir()
            file.write_text(json.dumps(result))
        report = self.work / "report.html"
        report.write_text(run("kvbench", "report", *files).stdout)
        page = Browser(self).open(report.as_uri())
        page.shows("body", "Manifest")  # It follows the last plot.
        page.shows("section", "only the first 16 of the table's 18 rows")
        self.assertEqual(page.value("[...document.querySelectorAll('td:first-child')].map((each) => each.innerText)"), list(map(str, files)))

        legends = page.value("""[...document.querySelectorAll('figcaption')].map((legend) =>
            [...legend.querySelectorAll('span')].map((each) => [each.lastChild.data, getComputedStyle(each.firstChild).color]))""")
        self.assertEqual(sorted(map(len, legends)), [2, 8, 16, 16, 16])
        pairs = {tuple(pair) for legend in legends for pair in legend}
        self.assertEqual([len(set(column)) for column in zip(*pairs)], [len(pairs)] * 2)

        page.look(1280, "light", 1600, "report")
        self.assertTrue(page.value("(({scrollWidth, clientWidth}) => scrollWidth <= clientWidth)(document.querySelector('table'))"))
        page.look(375, "dark", 2400, "report-narrow")
        boxes = page.value("[...document.querySelectorAll('svg text')].map((each) => each.getBoundingClientRect().toJSON())")
        self.assertEqual([box for box in boxes if box["height"] < 11 or box["left"] < 0 or box["right"] > 375], [])
