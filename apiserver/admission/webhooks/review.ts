/**
 * Builds AdmissionReview requests and validates the responses.
 *
 * Source: k8s.io/apiserver pkg/admission/plugin/webhook/request/admissionreview.go (VerifyAdmissionResponse),
 * pkg/admission/plugin/webhook/errors/statuserror.go.
 */
import type { Kind, KubeObject } from '../../../lib/api/kind.ts'
import { parseJsonText } from '../../../lib/api/meta/json-text.ts'
import { fieldOf, isArray, isObject, trusted } from '../../../lib/api/meta/json.ts'
import type { JsonObject } from '../../../lib/api/meta/json.ts'
import { ApiError } from '../../../lib/api/meta/status.ts'
import type { Status } from '../../../lib/api/types.ts'
import { admissionRequest } from '../matching/admission-request.ts'
import type { Attributes } from '../plugin.ts'
import { fromBase64 } from '../../../lib/platform/encoding/base64.ts'

/** Newest first. */
const knownVersions = ['v1', 'v1beta1']

/** Returns the first supported version in the webhook's `admissionReviewVersions`. */
export function reviewVersion(offered: readonly string[] | undefined): string | undefined {
  return (offered ?? []).find((version) => knownVersions.includes(version))
}

export interface ReviewRequest {
  readonly version: string
  readonly uid: string
  /** The version that the webhook's rule matched. */
  readonly kind: Kind
  readonly object: KubeObject | undefined
  readonly oldObject: KubeObject | undefined
}

/** Builds the request body. */
export function admissionReviewOf(attributes: Attributes, request: ReviewRequest): JsonObject {
  return {
    kind: 'AdmissionReview',
    apiVersion: `admission.k8s.io/${request.version}`,
    request: {
      uid: request.uid,
      ...admissionRequest(attributes, request.kind),
      object: request.object ?? null,
      oldObject: request.oldObject ?? null,
    },
  }
}

export interface ReviewResponse {
  readonly allowed: boolean
  /** JSON patch operations. Empty if the object is unchanged. */
  readonly patch: readonly unknown[]
  readonly status: Partial<Status>
  readonly warnings: readonly string[]
  /** Audit annotations. */
  readonly annotations: Readonly<Record<string, unknown>>
}

function patchOf(response: JsonObject, { isMutating, isV1 }: Expected): readonly unknown[] {
  const { patch = '', patchType } = response
  if (typeof patch !== 'string') throw new Error('webhook returned a response.patch that is not valid base64')
  if (isV1 && !isMutating && (patch !== '' || patchType !== undefined)) {
    throw new Error('validating webhook returned response.patch, which may not be set')
  }
  if (patch === '') {
    if (isV1 && patchType !== undefined)
      throw new Error('webhook returned response.patchType but not response.patch')
    return []
  }
  if (isV1 && patchType === undefined)
    throw new Error('webhook returned response.patch but not response.patchType')
  if (patchType !== undefined && patchType !== 'JSONPatch') {
    throw new Error(`webhook returned invalid response.patchType of ${JSON.stringify(patchType)}`)
  }
  const bytes = fromBase64(patch)
  const operations: unknown = parseJsonText(new TextDecoder().decode(bytes))
  if (!isArray(operations))
    throw new Error('webhook returned a response.patch that is not a list of operations')
  return operations
}

interface Expected {
  readonly version: string
  readonly uid: string
  readonly isMutating: boolean
  readonly isV1: boolean
}

/** Parses a webhook response. @throws Error if it is malformed */
export function readReview(
  body: unknown,
  expected: { readonly version: string; readonly uid: string; readonly isMutating: boolean },
): ReviewResponse {
  const isV1 = expected.version === 'v1'
  const wanted = `admission.k8s.io/${expected.version}`
  const apiVersion = fieldOf(body, 'apiVersion')
  const kind = fieldOf(body, 'kind')
  if (apiVersion !== wanted || kind !== 'AdmissionReview') {
    const got = `${String(apiVersion ?? '')}, Kind=${String(kind ?? '')}`
    throw new Error(`expected webhook response of ${wanted}, Kind=AdmissionReview, got ${got}`)
  }
  const response = fieldOf(body, 'response')
  if (!isObject(response)) throw new Error('webhook response was absent')
  if (isV1 && response['uid'] !== expected.uid) {
    const got = JSON.stringify(response['uid'] ?? '')
    throw new Error(`expected response.uid=${JSON.stringify(expected.uid)}, got ${got}`)
  }
  const { warnings, auditAnnotations } = response
  return {
    allowed: response['allowed'] === true,
    patch: response['allowed'] === true ? patchOf(response, { ...expected, isV1 }) : [],
    status: isObject(response['status']) ? trusted<Partial<Status>>(response['status']) : {},
    warnings: isArray(warnings) ? warnings.map(String) : [],
    annotations: isObject(auditAnnotations) ? auditAnnotations : {},
  }
}

/** Converts a webhook's denial to the error returned to the client. */
export function refusal(webhook: string, status: Partial<Status>): ApiError {
  const denied = `admission webhook ${JSON.stringify(webhook)} denied the request`
  const because = status.message || status.reason
  return new ApiError({
    ...status,
    kind: 'Status',
    apiVersion: 'v1',
    metadata: {},
    status: 'Failure',
    message: because ? `${denied}: ${because}` : `${denied} without explanation`,
    code: Math.max(400, status.code ?? 0),
  })
}
