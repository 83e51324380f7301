/**
 * DenyServiceExternalIPs (disabled by default) rejects new external IPs on Services, because they can be used
 * to intercept traffic (CVE-2020-8554).
 * Source: kubernetes plugin/pkg/admission/network/denyserviceexternalips.
 */
import type { KubeObject } from '../../lib/api/kind.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import { type AdmissionPlugin, isCore } from './plugin.ts'

function addressesOf(object: KubeObject | undefined): readonly string[] {
  return (object && asKind('Service', object).spec?.externalIPs) ?? []
}

export function denyServiceExternalIPs(): AdmissionPlugin {
  return {
    name: 'DenyServiceExternalIPs',
    async validate(attributes) {
      const { object, oldObject, kind, name, subresource } = attributes
      if (!isCore(attributes, 'services') || subresource !== '') return
      const before = addressesOf(oldObject)
      if (addressesOf(object).some((address) => !before.includes(address)))
        throw forbidden(kind, name, 'Use of external IPs is denied by admission control.')
    },
  }
}
