/** The traced process. Arguments: the workload's name, its directory and its seed. */
import { writeSync } from 'node:fs'
import { defined } from '../../lib/platform/assert.ts'
import { powerCutWorkloads } from './workloads.ts'

const [name, directory = '', seed = ''] = process.argv.slice(2)
const [, workload] = defined(
  Object.entries(powerCutWorkloads).find(([each]) => each === name),
  `the workload ${name}`,
)
await workload.run(directory, BigInt(seed), (line) => writeSync(1, `${line}\n`))
