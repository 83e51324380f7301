/** The upstream DNS servers: those given by a flag, or the machine's current ones. */
import type { Clock } from '../../lib/platform/clock.ts'
import type { Files } from '../../lib/platform/files.ts'
import type { Log } from '../../lib/platform/log.ts'
import type { Address } from '../../lib/platform/network.ts'
import { isLoopbackAddress, nameServersIn, resolverText } from '../../lib/platform/host/resolver-file.ts'

/** How often resolv.conf is read again. It changes when a laptop switches networks. */
const rereadMs = 5_000
const dnsPort = 53

/** Returns a getter for the current servers. `ownAddress` is excluded to prevent a loop. */
export function followUpstreams(
  platform: { readonly clock: Clock; readonly files: Files; readonly log: Log },
  options: {
    readonly named: readonly Address[] | undefined
    /** The address of the relay that forwards to resolvers on the host's loopback. */
    readonly relay: string | undefined
    readonly ownAddress: string
  },
): () => readonly Address[] {
  const { named, relay, ownAddress } = options
  if (named !== undefined) return () => named.filter(({ host }) => host !== ownAddress)
  let known: readonly Address[] = []
  let readMs: number | undefined
  let hasWarned = false
  return () => {
    const nowMs = platform.clock.monotonicMs()
    if (readMs !== undefined && nowMs - readMs < rereadMs) return known
    readMs = nowMs
    const listed = nameServersIn(resolverText(platform.files, relay))
    known = listed
      .filter((host) => !isLoopbackAddress(host) && host !== ownAddress)
      .map((host) => ({ host, port: dnsPort }))
    if (known.length === 0 && !hasWarned) {
      hasWarned = true
      platform.log.warn('cannot resolve external names: no upstream DNS server is reachable from pods', {
        found: listed.join(' ') || 'an empty resolv.conf',
        fix: 'skedia up --dns-upstream <ip>',
      })
    }
    return known
  }
}
