/** Requests pod-bound ServiceAccount tokens for projected volumes and CSI drivers. */
import { serviceAccounts } from '../../lib/api/core/service-account.ts'
import { trusted } from '../../lib/api/meta/json.ts'
import type { ComponentClient } from '../../lib/client/index.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { VolumeSetupError } from './volume-content.ts'

interface PodToken {
  readonly token: string
  readonly expirationTimestamp: string
}

/** Without an audience, the token is for the API server. @throws VolumeError, ApiError, NetworkError */
export async function requestPodToken(
  client: ComponentClient,
  { metadata, spec }: KubeletPod,
  { audience, expirationSeconds }: { readonly audience?: string; readonly expirationSeconds?: number },
  signal: AbortSignal,
): Promise<PodToken> {
  const body = {
    apiVersion: 'authentication.k8s.io/v1',
    kind: 'TokenRequest',
    metadata: {},
    spec: {
      audiences: audience ? [audience] : [],
      expirationSeconds,
      boundObjectRef: { kind: 'Pod', apiVersion: 'v1', name: metadata.name, uid: metadata.uid },
    },
  }
  const accounts = client.resource(serviceAccounts, metadata.namespace)
  const response = await accounts.createSubresource(spec.serviceAccountName || 'default', 'token', body, {
    signal,
  })
  const { token, expirationTimestamp = '' } = trusted<{ status?: Partial<PodToken> }>(response).status ?? {}
  if (token === undefined) throw new VolumeSetupError('the TokenRequest response has no token')
  return { token, expirationTimestamp }
}
