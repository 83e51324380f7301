/**
 * Validates the client configuration of admission and conversion webhooks.
 *
 * Source: k8s.io/apiserver pkg/util/webhook/validation.go.
 */
import {
  checkEach,
  checkPort,
  checkText,
  checkUnique,
  collect,
  type FieldErrors,
  requireText,
} from '../meta/field-checks.ts'
import { invalidValue, required } from '../meta/field-error.ts'
import { dns1035LabelProblems, dns1123SubdomainProblems } from '../meta/names.ts'
import type { ApiregistrationV1ServiceReference, WebhookClientConfig } from '../types.ts'

const knownReviewVersions = ['v1', 'v1beta1']

export function validateWebhookClient(at: string, { url, service }: WebhookClientConfig = {}): FieldErrors {
  if ((url === undefined) === (service === undefined))
    return [required(at, 'exactly one of url or service is required')]
  return service
    ? validateServiceReference(`${at}.service`, service)
    : checkText(`${at}.url`, url, urlProblems)
}

export function validateServiceReference(
  at: string,
  service: ApiregistrationV1ServiceReference & { readonly path?: string | undefined },
): FieldErrors {
  return collect(
    requireText(`${at}.name`, service.name),
    requireText(`${at}.namespace`, service.namespace),
    checkPort(`${at}.port`, service.port),
    checkText(`${at}.path`, service.path, pathProblems),
  )
}

export function validateReviewVersions(field: string, versions: readonly string[] = []): FieldErrors {
  if (versions.length === 0) return [required(field, 'must specify one of v1, v1beta1')]
  return collect(
    checkUnique(field, versions),
    checkEach(field, versions, (at, version) => checkText(at, version, dns1035LabelProblems)),
    !versions.some((version) => knownReviewVersions.includes(version)) &&
      invalidValue(field, versions, 'must include at least one of v1, v1beta1'),
  )
}

function urlProblems(text: string): readonly string[] {
  if (!/^https:\/\/[^/]/.test(text) || !URL.canParse(text))
    return ["'https' is the only allowed URL scheme; desired format: https://host[/path]"]
  const { username, password, search, hash } = new URL(text)
  if (username || password) return ['user information is not permitted in the URL']
  if (search) return ['query parameters are not permitted in the URL']
  return hash ? ['fragments are not permitted in the URL'] : []
}

function pathProblems(path: string): readonly string[] {
  if (!path.startsWith('/')) return ["must start with a '/'"]
  const segments = path.replace(/\/$/, '').split('/').slice(1)
  return segments.flatMap((segment, index) =>
    dns1123SubdomainProblems(segment).map((text) => `segment[${index}]: ${text}`),
  )
}
