/**
 * Finds out whether a broken webhook or policy keeps pods from being created, by creating a pod as a dry run.
 * Only `skedia status` does this, because the request reaches the user's webhooks. A denial is a deliberate
 * decision, and is not reported as a problem. The advice to delete a webhook or policy is given only if the
 * apiserver names it as the cause, and only if it fails for every pod.
 */
import {
  type AdmissionFailure,
  admissionFailureHeader,
} from '../../lib/api/admissionregistration/admission-failure.ts'
import { stretched } from '../../lib/platform/timeouts/slowdown.ts'
import { DeadlineExceeded } from '../../lib/platform/clock.ts'
import { fetchText } from '../../lib/platform/connections/http-text.ts'
import { deadlinesMs } from '../../lib/platform/timeouts/liveness.ts'
import { NetworkError } from '../../lib/platform/network.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import { isWorker } from '../definition/cluster-file.ts'
import { endpointOf } from '../definition/configuration.ts'
import type { FoundCluster } from '../state/directory/location.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import { clusterIdentity } from '../state/pki/identities.ts'
import type { ClusterStatus } from './cluster-status.ts'

type Request = (method: string, path: string, body?: object) => ReturnType<typeof fetchText>

const admissionApi = '/apis/admissionregistration.k8s.io/v1'
const probePod = {
  metadata: { generateName: 'skedia-status-' },
  spec: { containers: [{ name: 'main', image: 'skedia.local/web:1' }] },
}
/** With one of these problems, the dry run would fail or be slow for a reason other than admission. */
const otherCauses =
  /^(no-quorum|no-apiserver|cpu-shortage|apiserver-overloaded|certificate-invalid|operation-)/
const configurations = ['mutatingwebhookconfiguration', 'validatingwebhookconfiguration'] as const

/** Puts the problem first, because it can also be why no controller leads. */
export async function withAdmissionProblem(
  platform: Platform,
  found: FoundCluster,
  readStatus: () => Promise<ClusterStatus>,
): Promise<ClusterStatus> {
  const before = await readStatus()
  if (isWorker(found.cluster) || hasOtherCause(before)) return before
  const startMs = platform.clock.monotonicMs()
  const problems = await probe(platform, found)
  // A slow dry run may be the first sign of a failure that the status did not show yet.
  const status = platform.clock.monotonicMs() - startMs < deadlinesMs.ping ? before : await readStatus()
  return hasOtherCause(status) ? status : { ...status, problems: [...problems, ...status.problems] }
}

function hasOtherCause({ problems }: ClusterStatus): boolean {
  return problems.some(({ code }) => otherCauses.test(code))
}

async function probe(platform: Platform, found: FoundCluster): Promise<readonly ReportedProblem[]> {
  const tls = clusterIdentity(platform.files, found.dir, 'admin')
  const client = platform.network.httpClient({ tls, connectTimeoutMs: deadlinesMs.handshake })
  const request: Request = async (method, path, body) => {
    const content = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } }
    const call = { method, url: endpointOf(found.cluster) + path, timeoutMs: deadlinesMs.stall, ...content }
    return await fetchText({ clock: stretched(platform.clock) }, client, call)
  }
  try {
    return await findProblem(request)
  } catch (error) {
    // The other problems cover an API that does not respond at all.
    if (error instanceof NetworkError || error instanceof DeadlineExceeded) return []
    throw error
  } finally {
    client.close()
  }
}

export async function findProblem(request: Request): Promise<readonly ReportedProblem[]> {
  const response = await request('POST', '/api/v1/namespaces/default/pods?dryRun=All', probePod).catch(
    (error: unknown) => {
      if (error instanceof DeadlineExceeded) return undefined
      throw error
    },
  )
  if (response === undefined) return await suspectWebhooks(request, 'the request timed out')
  const header = response.headers[admissionFailureHeader]
  if (header === undefined && response.status !== 500) return []
  const { message = '', reason }: { readonly message?: string; readonly reason?: string } = JSON.parse(
    response.text,
  )
  if (header !== undefined) return await explain(request, JSON.parse(header), message)
  // The apiserver of an earlier release does not send the header.
  return reason === 'InternalError' ? await suspectWebhooks(request, message) : []
}

async function explain(
  request: Request,
  failure: AdmissionFailure,
  cause: string,
): Promise<readonly ReportedProblem[]> {
  if (failure.code === 'webhook-conversion-failed') return [] // A pod is never converted.
  if ('configuration' in failure) {
    const object = `${failure.phase}webhookconfiguration ${failure.configuration}`
    return failure.code === 'webhook-unreachable'
      ? problem('error', cause, `kubectl delete ${object}`, 'unless its pods are about to start')
      : problem('error', cause, `kubectl describe ${object}`, 'then read the logs of its pods')
  }
  const { code, phase, policy, binding, validation } = failure
  const describe = `kubectl describe ${phase}admissionpolicy ${policy}`
  if (code === 'policy-misconfigured')
    return problem('error', cause, describe, 'correct it, or create its parameters')
  const defect = validation === undefined ? 'likely' : await readDefect(request, policy, validation)
  if (defect === 'none') return []
  return defect === 'proven'
    ? problem(
        'error',
        cause,
        `kubectl delete ${phase}admissionpolicybinding ${binding}`,
        'unless you correct the policy, which no pod can satisfy',
      )
    : problem('warning', cause, describe, 'check the expression; other pods may pass it')
}

async function readDefect(request: Request, policy: string, validation: number) {
  const { status, text } = await request('GET', `${admissionApi}/validatingadmissionpolicies/${policy}`)
  // Loading CEL and the schema would slow down every `status`.
  const { defectOf } = await import('./policy-defect.ts')
  return status === 200 ? defectOf(JSON.parse(text), validation) : 'likely'
}

async function suspectWebhooks(request: Request, cause: string): Promise<readonly ReportedProblem[]> {
  for (const kind of configurations) {
    const { status, text } = await request('GET', `${admissionApi}/${kind}s?limit=1`)
    if (status === 200 && JSON.parse(text).items.length > 0)
      return problem(
        'error',
        cause,
        `kubectl get ${configurations.join(',')}`,
        'check the pods behind each of these webhooks',
      )
  }
  return []
}

function problem(
  severity: ReportedProblem['severity'],
  cause: string,
  command: string,
  why: string,
): readonly ReportedProblem[] {
  const message = `a test pod cannot be created in the namespace default: ${cause}`
  return [{ code: 'admission-broken', severity, message, fixes: [{ command, why }] }]
}
