// The rules of itinerary_inputs.h.
#include "daemon/proxy/context/itinerary_inputs.h"

#include "test/support/catch.h"

using namespace bellhop;

TEST_CASE("only stops that have had an encrypted input need its store", "[itinerary_inputs]") {
  ItineraryInputs inputs;
  inputs.note_plain(1);
  inputs.note_plain(2);
  inputs.note_encrypted(2, "a");
  inputs.note_encrypted(3, "b");
  inputs.note_plain(2);
  CHECK(inputs.store_for(1).empty());
  CHECK(inputs.store_for(2) == "a");
  CHECK(inputs.store_for(3) == "b");
}

TEST_CASE("unknown stops count as encrypted once any input was", "[itinerary_inputs]") {
  const ItineraryInputs::Stops unknown = GENERATE(ItineraryInputs::Stops(9), ItineraryInputs::Stops());
  ItineraryInputs inputs;
  inputs.note_plain(std::nullopt);
  CHECK(inputs.store_for(unknown).empty());
  inputs.note_encrypted(1, "a");
  CHECK(inputs.store_for(unknown) == "a");
}

TEST_CASE("no number of plain itineraries hides an encrypted one", "[itinerary_inputs]") {
  ItineraryInputs inputs;
  inputs.note_encrypted(0, "a");
  for (uint64_t stops = 1; stops <= 2 * RecentHashes::count_max; ++stops) inputs.note_plain(stops);
  inputs.note_plain(0);
  CHECK(inputs.store_for(0) == "a");
}

TEST_CASE("forgotten stops count as encrypted, and those in use are not forgotten", "[itinerary_inputs]") {
  ItineraryInputs inputs;
  inputs.note_plain(0);
  for (uint64_t stops = 0; stops <= 2 * RecentHashes::count_max; ++stops) {
    inputs.note_encrypted(stops, "a");
    inputs.note_encrypted(1, "a");
    inputs.note_plain(1);
  }
  CHECK(inputs.store_for(0) == "a");
  CHECK(inputs.store_for(1) == "a");
}
