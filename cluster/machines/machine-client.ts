/** The client of `lifecycle/machine-api/machine-server.ts`, and this machine's credential for that API. */
import { toHex } from '../../lib/platform/encoding/hex.ts'
import { formatAddress, type TlsIdentity } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { CertificateStore, type PkiFiles } from '../state/pki/certificate-store.ts'
import { CliError, describeError } from '../../lib/component/cli-error.ts'
import { clusterPaths } from '../definition/cluster-file.ts'
import { machineApiPort } from '../definition/cluster-plan.ts'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import type { ClusterPlatform } from '../host/cluster-platform.ts'
import { errorFrom } from '../supervisor/control-client.ts'
import { controlPlaneOf } from '../definition/machine-list.ts'

const defaultTimeoutMs = 60_000

/** Creates the secret on first use. The cluster stores only its digest. */
export function machineSecret({ files, crypto }: Pick<Platform, 'files' | 'crypto'>, dir: string): string {
  const { pki } = clusterPaths(dir)
  const path = `${pki}/machine.key`
  if (!files.exists(path)) {
    files.makeDirectory(pki, { mode: 0o700 })
    files.write(path, toHex(crypto.randomBytes(32)), { mode: 0o600, isDurable: true })
  }
  return files.readText(path)
}

export interface MachineClient {
  /** @throws CliError as the server threw it; NetworkError; DeadlineExceeded */
  call<T>(
    address: string,
    route: string,
    body: unknown,
    options?: { readonly timeoutMs?: number | undefined; readonly signal?: AbortSignal },
  ): Promise<T>
  close(): void
}

export function openMachineClient(
  platform: Platform,
  {
    tls,
    port,
    credential,
    connectTimeoutMs = 15_000,
  }: {
    readonly tls: Partial<TlsIdentity>
    readonly port: number
    /** A function is called for each request, so that it can return a rotated secret. */
    readonly credential: string | (() => string)
    readonly connectTimeoutMs?: number
  },
): MachineClient {
  const http = platform.network.httpClient({ tls, connectTimeoutMs })
  return {
    call: async (host, route, body, { timeoutMs = defaultTimeoutMs, signal } = {}) => {
      const { status, text } = await fetchText(platform, http, {
        method: 'POST',
        url: `https://${formatAddress({ host, port })}${route}`,
        headers: {
          authorization: `Bearer ${typeof credential === 'string' ? credential : credential()}`,
          'content-type': 'application/json',
        },
        body: JSON.stringify(body),
        timeoutMs,
        signal,
      })
      if (text.startsWith('{"kind":"Status"'))
        throw new Error(
          `this is the port of the Kubernetes API; machines join on port ${machineApiPort(port)}`,
        )
      if (status !== 200) throw errorFrom(JSON.parse(text))
      return JSON.parse(text)
    },
    close: () => http.close(),
  }
}

/** A client that authenticates as this machine. */
export function machineClientOf(platform: Platform, { cluster, dir }: FoundCluster): MachineClient {
  return openMachineClient(platform, {
    tls: {
      get certificateAuthority() {
        return platform.files.readText(`${clusterPaths(dir).pki}/store-ca.crt`)
      },
    },
    port: machineApiPort(cluster.basePort),
    credential: () => machineSecret(platform, dir),
  })
}

/** A worker has no CA keys, so its store requests certificates from any control-plane machine. */
export function certificateStoreOf(platform: ClusterPlatform, dir: string): CertificateStore {
  return new CertificateStore(platform, dir, async (cluster) => {
    const client = machineClientOf(platform, { cluster, dir })
    try {
      return await Promise.any(
        controlPlaneOf(cluster).map(({ address }) => client.call<PkiFiles>(address, '/certificates', {})),
      )
    } catch (cause) {
      const found = describeError(cause instanceof AggregateError ? cause.errors[0] : cause)
      throw new CliError({
        code: 'E_JOIN',
        message: 'no control-plane machine issued certificates',
        found,
        cause,
      })
    } finally {
      client.close()
    }
  })
}
