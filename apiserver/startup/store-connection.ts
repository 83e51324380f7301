/** Opens a client for the store that the `--etcd-*` settings describe. */
import type { Files } from '../../lib/platform/files.ts'
import type { Address, TlsIdentity } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import {
  createEtcdClient,
  createStoreClient,
  type StoreClient,
  withKeyPrefix,
} from '../../store/client/index.ts'
import { readFlagFile } from '../../lib/component/flag-file.ts'

/** The apiserver always uses this prefix. The client translates it to `--etcd-prefix`. */
export const registryPrefix = '/registry'

export type Scheme = 'skedia' | 'http' | 'https'

export interface StoreServers {
  readonly scheme: Scheme
  readonly addresses: readonly Address[]
}

export interface StoreConnectionFlags {
  readonly etcdServers: StoreServers
  readonly etcdCafile?: string
  readonly etcdCertfile?: string
  readonly etcdKeyfile?: string
  readonly etcdPrefix: string
}

/** `tls` is the result of `readStoreTls`. */
export function openStore(
  platform: Platform,
  flags: StoreConnectionFlags,
  tls: Partial<TlsIdentity> | undefined,
): StoreClient {
  const { scheme, addresses: endpoints } = flags.etcdServers
  const store =
    scheme === 'skedia'
      ? createStoreClient(platform, { endpoints, tls })
      : createEtcdClient(platform, { endpoints, tls: scheme === 'https' ? (tls ?? {}) : undefined })
  if (flags.etcdPrefix === registryPrefix) return store
  return withKeyPrefix(store, { from: registryPrefix, to: flags.etcdPrefix })
}

/** Reads the TLS files that the flags name. @throws CliError */
export function readStoreTls(files: Files, flags: StoreConnectionFlags): Partial<TlsIdentity> | undefined {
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
