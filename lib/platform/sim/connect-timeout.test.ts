import t from 'tap'
import { SimWorld } from './index.ts'

for (const [slowdown, outcome] of [
  [1, 'ECONNRESET'],
  [3, 200],
] as const)
  void t.test(
    `at a slowdown of ${slowdown}, a connection that is accepted late gives ${outcome}`,
    async (t) => {
      const world = new SimWorld(1n)
      const server = world.startProcess({ name: 'server' })
      const { clock, network } = world.startProcess({ name: 'client' }).platform
      const handler = { request: async () => ({ status: 200, headers: {}, body: '' }) }
      await server.platform.network.listenHttp({
        address: { host: 'server', port: 80 },
        tls: undefined,
        handler,
      })
      clock.slowdown = () => slowdown
      world.pause(server)
      clock.setTimer(2500, () => world.resume(server))
      const request = network
        .httpClient({ connectTimeoutMs: 1000 })
        .request({ method: 'GET', url: 'http://server/' })
      const result = request.then(
        ({ status }) => status,
        ({ code }: { code: string }) => code,
      )
      t.equal(await world.settle(result), outcome)
    },
  )
