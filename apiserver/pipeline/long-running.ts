/** Long-running requests have no deadline: watches, streams and proxies. */
import type { RequestInfo } from './request-info.ts'

const longRunningSubresources = new Set(['exec', 'attach', 'portforward', 'proxy', 'log'])

/** Source: k8s.io/apiserver/pkg/server/filters/longrunning.go with kube-apiserver's subresources. */
export function isLongRunning(info: RequestInfo): boolean {
  return info.verb === 'watch' || (info.isResource && longRunningSubresources.has(info.subresource))
}
