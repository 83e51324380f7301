/** Default names for replicas that are started with identical flags and must still be distinguishable. */
import { readHostname } from '../platform/node/hostname.ts'
import { type Random, uuid } from '../platform/random.ts'

/** Unique per process, as upstream's. Two candidates with the same identity would both hold the Lease. */
export function defaultLeaderIdentity(random: Random): string {
  return `${readHostname()}_${uuid(random)}`
}

/** Stable across restarts, and valid both as a label value and as part of a Lease name. */
export function defaultApiserverName(port: number, hostname: string = readHostname()): string {
  const label = hostname.replace(/[^a-z0-9]+/g, '-').replace(/^-/, '')
  return `${label.slice(0, 57) || 'localhost'}-${port}`
}
