/** The files of scenarios and of their transcripts. A topic has one of each. */
import { readdirSync, readFileSync } from 'node:fs'
import { directory } from './manifests.ts'
import { parseScenarios, type Scenario } from './scenario.ts'

export function topics(): readonly string[] {
  return readdirSync(`${directory}/scenarios`)
    .map((name) => name.replace('.txt', ''))
    .sort()
}

export function readScenarios(topic: string): readonly Scenario[] {
  return parseScenarios(readFileSync(`${directory}/scenarios/${topic}.txt`, 'utf8'))
}

export function transcriptPath(topic: string): string {
  return `${directory}/transcripts/${topic}.txt`
}
