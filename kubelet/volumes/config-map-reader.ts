/**
 * Reads the ConfigMaps of a node's pods. Nearly every pod mounts `kube-root-ca.crt` and refreshes it once a
 * minute, so the pods of a namespace share one read of it. Other ConfigMaps are always read from the API.
 */
import { configMaps } from '../../lib/api/core/config-map.ts'
import type { ConfigMap } from '../../lib/api/types.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import type { Clock } from '../../lib/platform/clock.ts'
import { untilAborted } from '../../lib/platform/async/signals.ts'

/** @throws ApiError, NetworkError; the signal's reason */
export type ConfigMapReader = (
  namespace: string | undefined,
  name: string,
  signal: AbortSignal,
) => Promise<ConfigMap>

/** The recent reads of the root CA, by namespace. */
export type RootCaReads = Map<
  string | undefined,
  { readonly expiresMs: number; readonly read: Promise<ConfigMap> }
>

const rootCaName = 'kube-root-ca.crt'
const rootCaTtlMs = 50_000

/** `closed` aborts shared reads, which belong to no single pod. */
export function createConfigMapReader(
  clock: Clock,
  client: ComponentClient,
  closed: AbortSignal,
  shared: RootCaReads = new Map(),
): ConfigMapReader {
  return (namespace, name, signal) => {
    if (name !== rootCaName) return client.resource(configMaps, namespace).get(name, { signal })
    const nowMs = clock.monotonicMs()
    for (const [key, { expiresMs }] of shared) if (expiresMs <= nowMs) shared.delete(key)
    let read = shared.get(namespace)?.read
    if (read === undefined) {
      read = client.resource(configMaps, namespace).get(name, { signal: closed })
      read.catch(() => shared.delete(namespace))
      shared.set(namespace, { expiresMs: nowMs + rootCaTtlMs, read })
    }
    return untilAborted(read, signal)
  }
}
