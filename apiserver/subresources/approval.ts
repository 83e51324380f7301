/**
 * GET, PUT and PATCH certificatesigningrequests/{name}/approval, the only way to set the Approved and Denied
 * conditions. It updates only conditions and metadata. The CertificateApproval admission plugin checks the
 * permission on the signer.
 * Source: k8s.io/kubernetes pkg/registry/certificates/certificates/strategy.go.
 */
import { approvalProblems } from '../../lib/api/certificates/request-status.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { isObject } from '../../lib/api/meta/json.ts'
import { invalid, methodNotSupported } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import { formatTime } from '../../lib/platform/clock.ts'
import type { HttpResponse } from '../../lib/platform/network.ts'
import type { Parts } from '../parts.ts'
import { withConditionTimes } from '../registry/csr-hook.ts'
import { updateObject } from '../registry/update.ts'
import { getVerb } from '../verbs/get.ts'
import { readChange } from '../verbs/change.ts'
import { encodeContext, type ResourceExchange } from '../verbs/resource-exchange.ts'
import { writeCall, writeResponse } from '../verbs/write-scope.ts'

/** @throws ApiError 400, 403, 404, 405, 409, 422 */
export async function serveApproval(parts: Parts, request: ResourceExchange): Promise<HttpResponse> {
  const { verb, name } = request.info
  if (verb === 'get') return await getVerb(parts, request)
  if (verb !== 'update' && verb !== 'patch') throw methodNotSupported(request.kind, verb)
  encodeContext(parts, request)
  const call = writeCall(request, 'approval')
  const change = await readChange(parts, request, call)
  const nowText = formatTime(parts.platform.clock.wallMs())
  const outcome = await updateObject(parts.registry, call.scope, name, {
    apply: (current) => {
      const next = decided(current, change.apply(current), nowText)
      const problems = approvalProblems(
        asKind('CertificateSigningRequest', next),
        asKind('CertificateSigningRequest', current),
      )
      if (problems.length === 0) return next
      throw invalid({ group: request.kind.group, resource: request.kind.kind }, name, problems)
    },
  })
  return writeResponse(parts, request, outcome)
}

/** Copies only the conditions and metadata from `given`. */
export function decided(current: KubeObject, given: KubeObject, nowText: string): KubeObject {
  const { conditions } = withConditionTimes(given, current, nowText)
  const status = isObject(current['status']) ? current['status'] : {}
  return { ...current, metadata: given.metadata, status: { ...status, conditions } }
}
