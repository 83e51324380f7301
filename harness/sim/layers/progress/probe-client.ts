/**
 * A client of the progress probe that needs no load balancer. Like Skedia's components, it notices by itself
 * that an apiserver has failed, and moves to another.
 */
import { configMaps } from '../../../../lib/api/core/config-map.ts'
import { adminIdentity, simApiClient } from '../../../../cluster/library/simulated/components.ts'
import type { ProbeClient } from '../../../../lib/faults/progress/probe-client.ts'
import { readText } from '../../../../lib/platform/connections/http-text.ts'
import type { Platform } from '../../../../lib/platform/platform.ts'
import { planeNames } from '../../scenarios/scenario.ts'

export function simProbeClient(platform: Platform): ProbeClient {
  const client = simApiClient(
    { platform, apiservers: planeNames.apiservers, isEager: true },
    adminIdentity,
    'user',
  )
  return {
    send: async (request) => {
      const { status, body } = await client.raw(request)
      return { status, text: await readText(body) }
    },
    watch: async ({ namespace, name, resourceVersion }, onObject, signal) => {
      const fieldSelector = `metadata.name=${name}`
      const watch = await client
        .resource(configMaps, namespace)
        .watch({ fieldSelector, resourceVersion, signal })
      for (let event = await watch.read(); event; event = await watch.read())
        if ('object' in event) onObject(event.object)
    },
    close: () => client.close(),
  }
}
