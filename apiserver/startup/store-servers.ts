/** The value of `--etcd-servers`, which `skedia up` also parses, without loading a client of the store. */
import { InvalidArgumentError } from 'commander'
import { parseAddress } from '../../lib/component/component-flags.ts'
import { formatAddress } from '../../lib/platform/network.ts'
import type { Scheme, StoreConnectionFlags, StoreServers } from './store-connection.ts'

/** Describes the store for `/status`. */
export function describeStore({
  etcdServers: { scheme, addresses },
}: Pick<StoreConnectionFlags, 'etcdServers'>) {
  return {
    protocol: scheme === 'skedia' ? 'native' : 'etcd',
    servers: addresses.map((address) => `${scheme}://${formatAddress(address)}`),
  }
}

function isScheme(text: string | undefined): text is Scheme {
  return text === 'skedia' || text === 'http' || text === 'https'
}

/** @throws InvalidArgumentError */
export function parseServers(text: string): StoreServers {
  const found = text.split(',').map((url) => {
    const [, scheme, rest = ''] = /^([a-z]+):\/\/([^/]+)\/?$/.exec(url) ?? []
    if (!isScheme(scheme))
      throw new InvalidArgumentError(`expected skedia://, http:// or https://<ip>:<port>, found ${url}.`)
    return { scheme, address: parseAddress(rest) }
  })
  const schemes = new Set(found.map(({ scheme }) => scheme))
  const [scheme] = schemes
  if (scheme === undefined || schemes.size > 1)
    throw new InvalidArgumentError(`all members must use one protocol, found ${[...schemes].join(', ')}.`)
  return { scheme, addresses: found.map(({ address }) => address) }
}
