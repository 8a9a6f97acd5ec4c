"""What the manual must say about the real clouds, since no emulator shows it."""

from support.documents import ROOT


def test_the_gke_recipe_turns_on_uniform_access_before_it_grants_roles():
    text = (ROOT / "docs/clouds.md").read_text()
    assert text.index("--uniform-bucket-level-access") < text.index("--member principal://")


def test_the_unsupported_kinds_of_bucket_are_listed():
    section = (ROOT / "docs/limits.md").read_text().split("## Not supported")[1].split("\n## ")[0]
    assert "Requester-pays buckets" in section and "directory buckets" in section
