import t from 'tap'
import { SimWorld } from '../platform/sim/index.ts'
import { listenHealth } from './health-server.ts'

void t.test('metrics and status are restricted to the listed clients, but health is not', async (t) => {
  const world = new SimWorld(1n)
  const platformOf = (name: string) => world.startProcess({ name, machine: world.machine(name) }).platform
  const source = {
    name: 'n1',
    detailClients: ['host'],
    isReady: () => true,
    isLeading: () => undefined,
    detail: () => ({}),
    actions: new Map<string, () => void>(),
    actionToken: undefined,
  }
  await listenHealth(platformOf('n1'), { host: 'n1', port: 10_248 }, source)
  const statuses: number[] = []
  const ask = async (client: string) => {
    const http = platformOf(client).network.httpClient({ connectTimeoutMs: 1000 })
    for (const path of ['healthz', 'readyz', 'metrics', 'status']) {
      const response = await http.request({ method: 'GET', url: `http://n1:10248/${path}` })
      response.body.cancel()
      statuses.push(response.status)
    }
  }
  void ask('host').then(() => ask('pod'))
  await world.runUntil(() => statuses.length === 8, 10_000)
  t.same(statuses, [200, 200, 200, 200, 200, 200, 403, 403])
})
