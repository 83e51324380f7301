/**
 * How an apiserver reaches its store: kube-apiserver's `--etcd-*` flags. The scheme of the URLs says which
 * store it is: `skedia://` Skedia's own by its own protocol, `http://` and `https://` an etcd, or Skedia's
 * own by etcd's API.
 */
import { type Command, InvalidArgumentError } from 'commander'
import type { Files } from '../../platform/files.ts'
import { type Address, formatAddress, type TlsIdentity } from '../../platform/network.ts'
import type { Powers } from '../../platform/powers.ts'
import {
  createEtcdClient,
  createStoreClient,
  type StoreClient,
  withKeyPrefix,
} from '../../store/client/index.ts'
import { parseAddress, readFlagFile } from './component-flags.ts'

/** Where the apiserver's keys lie unless told otherwise; its code knows no other. */
const registryPrefix = '/registry'

type Scheme = 'skedia' | 'http' | 'https'

export interface StoreServers {
  readonly scheme: Scheme
  readonly addresses: readonly Address[]
}

export interface StoreFlags {
  readonly etcdServers: StoreServers
  readonly etcdCafile?: string
  readonly etcdCertfile?: string
  readonly etcdKeyfile?: string
  readonly etcdPrefix: string
}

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

/** A client for the store that the flags name. `tls`: as `readStoreTls` gave it. */
export function openStore(
  powers: Powers,
  flags: StoreFlags,
  tls: Partial<TlsIdentity> | undefined,
): StoreClient {
  const { scheme, addresses: endpoints } = flags.etcdServers
  const store =
    scheme === 'skedia'
      ? createStoreClient(powers, { endpoints, tls })
      : createEtcdClient(powers, { endpoints, tls: scheme === 'https' ? (tls ?? {}) : undefined })
  if (flags.etcdPrefix === registryPrefix) return store
  return withKeyPrefix(store, { from: registryPrefix, to: flags.etcdPrefix })
}

/** What the flags say about TLS, read. @throws CliError */
export function readStoreTls(files: Files, flags: StoreFlags): Partial<TlsIdentity> | undefined {
  const { etcdCafile: ca, etcdCertfile: certificate, etcdKeyfile: key } = flags
  if (ca === undefined && certificate === undefined && key === undefined) return undefined
  return {
    ...(ca === undefined ? {} : { certificateAuthority: readFlagFile(files, '--etcd-cafile', ca) }),
    ...(certificate === undefined
      ? {}
      : { certificate: readFlagFile(files, '--etcd-certfile', certificate) }),
    ...(key === undefined ? {} : { privateKey: readFlagFile(files, '--etcd-keyfile', key) }),
  }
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
