/**
 * Clients expect all endpoints of the `kubernetes` Service to have one port. An apiserver that shares its
 * address with another is therefore published under an alias, which the network translates. An annotation of
 * the EndpointSlice tells the proxy what each alias stands for, as in `10.64.0.2=10.64.0.1:6445`.
 */
import { parseIpAddress } from '../meta/ip-address.ts'
import type { EndpointSlice } from '../types.ts'

interface Address {
  readonly host: string
  readonly port: number
}

export interface ApiserverEndpoint {
  readonly published: Address
  /** Where the apiserver listens. It differs from `published` only for an alias. */
  readonly target: Address
}

const annotation = 'apiserver.skedia.dev/aliases'

/**
 * Returns the slice's annotations, with the alias annotation replaced by the current aliases of `apiservers`.
 */
export function withAliases(
  annotations: Readonly<Record<string, string>> | undefined,
  apiservers: readonly ApiserverEndpoint[],
): Readonly<Record<string, string>> {
  const { [annotation]: _, ...others } = annotations ?? {}
  const aliases = apiservers
    .filter(({ published, target }) => published.host !== target.host || published.port !== target.port)
    .map(({ published, target }) => `${published.host}=${target.host}:${target.port}`)
  return aliases.length === 0 ? others : { ...others, [annotation]: aliases.join(',') }
}

export function apiserversIn(slice: EndpointSlice): readonly ApiserverEndpoint[] {
  return (slice.endpoints ?? [])
    .flatMap(({ addresses }) => addresses)
    .flatMap((host) => (slice.ports ?? []).map(({ port = 0 }) => ({ host, port })))
    .map((published) => ({ published, target: aliasTargetOf(slice, published.host) ?? published }))
}

/** Undefined if `address` is not an alias. */
export function aliasTargetOf({ metadata }: EndpointSlice, address: string): Address | undefined {
  const aliases = (metadata.annotations?.[annotation] ?? '').matchAll(/(?<![\d.])([\d.]+)=([\d.]+):(\d+)/g)
  for (const [, alias, host = '', port] of aliases)
    if (alias === address && parseIpAddress(host) && Number(port) <= 65_535)
      return { host, port: Number(port) }
  return undefined
}
