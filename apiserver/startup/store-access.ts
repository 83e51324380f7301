/**
 * kube-apiserver's `--etcd-*` flags. The URL scheme selects the protocol: `skedia://` for the native one,
 * `http://` or `https://` for etcd's v3 API.
 */
import { type Command, InvalidArgumentError } from 'commander'
import { registryPrefix, type Scheme, type StoreFlags, type StoreServers } from './store-connection.ts'
import { formatAddress } from '../../lib/platform/network.ts'
import { parseAddress } from '../../lib/component/component-flags.ts'

/** Adds `--etcd-servers`, `--etcd-cafile`, `--etcd-certfile`, `--etcd-keyfile` and `--etcd-prefix`. */
export function addStoreFlags(command: Command): Command {
  return command
    .requiredOption(
      '--etcd-servers <url,…>',
      "store members: skedia://<ip>:<port> for the native protocol, http(s)://<ip>:<port> for etcd's",
      parseServers,
    )
    .option('--etcd-cafile <file>', 'CA that verifies the store; without it, skedia:// does not use TLS')
    .option('--etcd-certfile <file>', 'client certificate for the store')
    .option('--etcd-keyfile <file>', 'private key for --etcd-certfile')
    .option('--etcd-prefix <path>', 'prefix of all keys in the store', parsePrefix, registryPrefix)
}

/** Describes the store for `/status`. */
export function describeStore({ etcdServers: { scheme, addresses } }: Pick<StoreFlags, 'etcdServers'>) {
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

function parsePrefix(text: string): string {
  const prefix = `/${text.replace(/^\/+|\/+$/g, '')}`
  if (prefix === '/') throw new InvalidArgumentError('expected a path such as /registry.')
  return prefix
}
