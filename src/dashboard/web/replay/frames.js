// Turns a moment of a recording into the `Frame` that the board draws.

import { createHistory } from './history.js';

/** @import {Frame, MessageView, ServerState} from '../shared/types.js' */
/** @import {Flight, FlightIndex} from './messages.js' */
/** @import {Recording} from './recording.js' */

/** How far a message has come in the step that sends it, so that it is clear of its sender. */
const PROGRESS_AT_START = 0.15;

/**
 * The servers are shown as they are after `step`. Messages and timers are shown at `position`,
 * which lies between two steps while they move.
 * @param {Recording} recording
 * @param {FlightIndex} flights
 * @returns {(step: number, position: number, showsHeartbeats: boolean) => Frame}
 */
export function createFrames(recording, flights) {
  const stateAt = createHistory(recording.steps);
  return (step, position, showsHeartbeats) => {
    const { servers, links } = stateAt(step);
    const upcoming = recording.steps[step + 1]?.servers ?? [];
    return {
      servers: recording.server_ids.flatMap((id) => {
        const server = servers.get(id);
        if (!server) return [];
        const { condition, notes } = server;
        const next = upcoming.find((change) => change.id === id)?.state?.timer;
        const state = server.state && advanceTimer(server.state, next, position - step);
        const age_us = condition === 'up' ? 0 : recording.steps[step].time_us - server.since_us;
        return [{ id, condition, state, notes, age_ms: age_us / 1000 }];
      }),
      links,
      messages: flights(position, position)
        .filter((flight) => position < flight.end || flight.message.is_lost)
        .filter((flight) => showsHeartbeats || !flight.is_heartbeat)
        .map((flight) => viewOf(flight, position)),
    };
  };
}

/**
 * Moves an election timer towards its value in the next step, unless that step resets it.
 * @param {ServerState} state
 * @param {ServerState['timer'] | undefined} next
 * @param {number} fraction
 * @returns {ServerState}
 */
function advanceTimer(state, next, fraction) {
  const { timer } = state;
  if (fraction <= 0 || !timer || next?.timeout_ticks !== timer.timeout_ticks) return state;
  const ticks = Math.max(next.elapsed_ticks - timer.elapsed_ticks, 0) * fraction;
  return { ...state, timer: { ...timer, elapsed_ticks: timer.elapsed_ticks + ticks } };
}

/**
 * @param {Flight} flight
 * @param {number} position
 * @returns {MessageView}
 */
function viewOf({ message, key, start, end }, position) {
  const { kind, term, entries, is_refusal, text, from, to, is_lost } = message;
  const distance = (is_lost ? 0.5 : 1) - PROGRESS_AT_START;
  const progress = PROGRESS_AT_START + (distance * (position - start)) / (end - start);
  return { kind, term, entries, is_refusal, text, from, to, is_lost, key, progress };
}
