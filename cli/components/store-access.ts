/**
 * How an apiserver reaches its store: kube-apiserver's `--etcd-*` flags. The scheme of the URLs says which
 * store it is: `skedia://` Skedia's own by its own protocol, `http://` and `https://` an etcd, or Skedia's
 * own by etcd's API.
 */
import { type Command, InvalidArgumentError } from 'commander'
import {
  registryPrefix,
  type Scheme,
  type StoreFlags,
  type StoreServers,
} from '../../cluster/store-connection.ts'
import { formatAddress } from '../../platform/network.ts'
import { parseAddress } from './component-flags.ts'

/** Adds `--etcd-servers`, `--etcd-cafile`, `--etcd-certfile`, `--etcd-keyfile` and `--etcd-prefix`. */
export function addStoreFlags(command: Command): Command {
  return command
    .requiredOption(
      '--etcd-servers <url,…>',
      "the store's members: skedia://<ip>:<port> for Skedia's own, http(s)://<ip>:<port> for an etcd",
      parseServers,
    )
    .option('--etcd-cafile <file>', "who issues the store's certificates; with skedia:// without it: no TLS")
    .option('--etcd-certfile <file>', 'certificate towards the store')
    .option('--etcd-keyfile <file>', 'its key')
    .option(
      '--etcd-prefix <path>',
      'begins the keys of all objects in the store',
      parsePrefix,
      registryPrefix,
    )
}

/** The store in words, for `/status`. */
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
    throw new InvalidArgumentError(
      `all members are reached by one protocol, found ${[...schemes].join(', ')}.`,
    )
  return { scheme, addresses: found.map(({ address }) => address) }
}

function parsePrefix(text: string): string {
  const prefix = `/${text.replace(/^\/+|\/+$/g, '')}`
  if (prefix === '/') throw new InvalidArgumentError('expected a path as /registry.')
  return prefix
}
