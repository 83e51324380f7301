import { readdirSync, readFileSync } from 'node:fs'
import t from 'tap'
import { missingGates, switchableGates } from './gates.ts'

t.test(
  'the code reads every gate that can be switched, and none of those is listed as missing',
  async (t) => {
    const sources = ['api', 'apiserver', 'controllers', 'scheduler', 'kubelet', 'proxy', 'cli']
      .flatMap((root) =>
        readdirSync(root, { recursive: true, encoding: 'utf8' }).map((path) => `${root}/${path}`),
      )
      .filter((path) => path.endsWith('.ts') && !/\.test\.ts$|^api\/(generated|gates)/.test(path))
    const words = new Set(sources.flatMap((path) => readFileSync(path, 'utf8').split(/\W+/)))
    t.same(
      switchableGates.filter((gate) => !words.has(gate)),
      [],
    )
    t.same(
      missingGates.filter((gate) => switchableGates.some((one) => one === String(gate))),
      [],
    )
  },
)
