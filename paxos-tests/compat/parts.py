"""Divides the tests of all modules test_*.py into `parts.sample` and `parts.rest`."""

import unittest
from collections.abc import Iterator

from harness import HERE, RELEASES, name_for

OLDEST, *_, NEWEST = RELEASES
# The sample takes the cheap tests that cover most. Every other test, and so each new one, is in the rest.
SAMPLE = {
    name_for("test_fixtures.Fixtures.test_every_value_keeps_its_place_and_the_order_continues", OLDEST),
    name_for("test_fixtures.Fixtures.test_killed_acceptors_that_hold_different_parts_lose_nothing", OLDEST),
    name_for("test_fixtures.Fixtures.test_wire_says_the_same_of_old_traces", OLDEST),
    name_for("test_levels.Levels.test_a_log_rises_while_an_acceptor_is_down_and_that_one_follows", "0.4.0"),
    *(
        name_for(test, NEWEST)
        for test in (
            "test_fixtures.Fixtures.test_every_value_keeps_its_place_and_the_order_continues",
            "test_levels.Levels.test_the_log_has_the_newest_level_and_format_of_its_release",
            "test_fixtures.Fixtures.test_wire_says_the_same_of_old_traces",
            "test_fixtures.Nodes.test_a_backup_restores_with_its_state",
            "test_fixtures.Nodes.test_a_trimmed_log_continues",
            "test_fixtures.Nodes.test_a_volume_marker_admits_only_its_directory_and_the_successor",
            "test_fixtures.Nodes.test_joined_nodes_keep_their_member_list_and_need_no_seed",
            "test_fixtures.Nodes.test_killed_nodes_that_hold_different_parts_lose_nothing",
            "test_fixtures.Nodes.test_learners_and_a_client_resume",
            "test_services.Events.test_an_archive_restores_every_service_with_its_events",
            "test_services.ExactCommands.test_the_log_alone_gives_the_same_state",
            "test_services.Services.test_a_database_continues_from_its_records",
            "test_services.Services.test_a_snapshot_and_the_commands_after_it_give_the_same_state",
        )
    ),
    "test_names.Names.test_commands_settings_metrics_and_c",
    "test_names.Names.test_programs_keep_their_names",
    "test_names.Names.test_python",
    "test_names.Names.test_rust",
    "test_names.Names.test_the_gateway",
}


def flattened(suite: unittest.TestSuite) -> Iterator[unittest.TestCase]:
    for test in suite:
        yield from flattened(test) if isinstance(test, unittest.TestSuite) else [test]


def sample() -> unittest.TestSuite:
    return unittest.TestLoader().loadTestsFromNames(sorted(SAMPLE))


def rest() -> unittest.TestSuite:
    tests = flattened(unittest.TestLoader().discover(str(HERE), "test_*.py"))
    return unittest.TestSuite(test for test in tests if test.id() not in SAMPLE)
