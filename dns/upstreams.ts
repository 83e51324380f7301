/**
 * Who is asked for names outside of the cluster: those that a flag names, or the machine's own as they are
 * now.
 */
import type { Clock } from '../platform/clock.ts'
import type { Files } from '../platform/files.ts'
import type { Log } from '../platform/log.ts'
import type { Address } from '../platform/network.ts'
import { isLoopback, nameServersIn, resolverText } from '../platform/resolver-file.ts'

/** A laptop changes its network: the file is read again that often. */
const rereadMs = 5_000
const dnsPort = 53

/** The servers of this moment. `ownAddress` is never among them: that would be a question to itself. */
export function followUpstreams(
  platform: { readonly clock: Clock; readonly files: Files; readonly log: Log },
  options: {
    readonly named: readonly Address[] | undefined
    /** Reaches servers that only the host's loopback has. */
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
      .filter((host) => !isLoopback(host) && host !== ownAddress)
      .map((host) => ({ host, port: dnsPort }))
    if (known.length === 0 && !hasWarned) {
      hasWarned = true
      platform.log.warn('names outside of the cluster cannot be found: no name server that pods can reach', {
        found: listed.join(' ') || 'an empty resolv.conf',
        fix: 'skedia up --dns-upstream <ip>',
      })
    }
    return known
  }
}
