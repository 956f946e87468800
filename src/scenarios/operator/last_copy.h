// LastCopy: latent corruption that leaves one drive indispensable, which no node knows. It has the only intact replica
// of a chunk, and one of the last K intact fragments of a stripe.
#pragma once

#include <vector>

#include "scenarios/operator/site.h"

namespace cairn::scenarios {

class LastCopy {
 public:
  explicit LastCopy(Site& site) : site_(site) {}

  // The site is healthy and at rest. Restarts all machines. Returns the chunk's holders; the first is that drive.
  std::vector<Site::Bay> plant();
  Result<void> read_chunk();

 private:
  Site::Bay bay_of(const control::ReplicaEntry& place);
  void corrupt_stripe_around(const Site::Bay& intact);

  Site& site_;
};

}  // namespace cairn::scenarios
