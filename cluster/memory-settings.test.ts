import { readFileSync } from 'node:fs'
import t from 'tap'
import { mallocEnvironment, v8Flags } from './memory-settings.ts'

t.test("the command's first line has the settings of the table", async (t) => {
  const variables = Object.entries(mallocEnvironment('alone')).map((pair) => pair.join('='))
  const [first] = readFileSync('bin/skedia.js', 'utf8').split('\n')
  t.equal(first, ['#!/usr/bin/env -S', ...variables, 'node', ...v8Flags('alone')].join(' '))
})
