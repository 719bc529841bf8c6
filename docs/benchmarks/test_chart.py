"""Tests the chart of docs/benchmarks.md."""

import unittest
from pathlib import Path

from chart import chart, panel, read

HERE = Path(__file__).parent


class ChartTest(unittest.TestCase):
    def test_a_bar_shows_the_median_and_its_line_the_range(self) -> None:
        drawn = "".join(panel("a < b", {"waymark": [220, 10, 30]}))
        for part in ("a &lt; b", 'width="30.0"', "M110.0 ", "H320.0", ">30<"):
            self.assertIn(part, drawn)

    def test_the_published_chart_shows_the_published_results(self) -> None:
        results = read((HERE / "results.csv").read_text().splitlines())
        self.assertEqual(list(chart(results)), (HERE / "chart.svg").read_text().splitlines())
