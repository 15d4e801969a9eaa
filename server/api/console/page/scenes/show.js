// The progress of one scene: the step whose words are shown, and the time of the picture. Nothing in this file draws.

// The time to read a step, in ms.
const glance = 1800, perLetter = 55;

export class Show {
  step = 0; // its words are shown. The picture has always reached the beginning of its cue
  time; // of the film
  playing = false; // set while the steps follow each other by themselves
  chosen = null; // the viewer's answer to the question
  #target = 0; // the step at whose end the picture stops next
  #frozen = false; // set if the viewer has stopped the picture on its way to the target
  #interrupted = false; // set if the scene was playing when it stopped for the question
  #waited = 0; // ms since the picture stopped

  // isStill reports whether the viewer prefers pictures that do not move.
  constructor(story, film, isStill) {
    Object.assign(this, { story, film, isStill });
    this.jump(0);
  }

  get #hasArrived() { return this.step === this.#target && this.time >= this.film.cues[this.#target].until; }
  get isLeaving() { return this.step !== this.#target; } // the picture has moved on from the words
  get isRunning() { return this.playing || !this.#hasArrived && !this.#frozen; }
  get hasEnded() { return this.step === this.story.steps.length - 1; }
  get question() { return this.story.steps.findIndex((s) => s.choices); }

  // jump shows the end of a step at once, and stops there.
  jump(step) {
    this.playing = this.#interrupted = false;
    this.#head(step);
    this.#arrive();
  }

  // next plays one step. If the picture is still moving, next completes this step instead.
  next() {
    this.playing = this.#interrupted = false;
    if (this.#frozen) this.#frozen = false;
    else if (!this.#hasArrived) this.#arrive();
    else if (!this.hasEnded) this.#head(this.step + 1);
  }

  back() { this.jump(Math.max(0, this.#target - 1)); }

  // toggle stops the scene, even in the middle of a step, or lets it play.
  toggle() {
    if (this.isRunning) {
      this.playing = false;
      this.#frozen = !this.#hasArrived;
      return;
    }
    if (this.hasEnded) this.jump(0);
    else if (this.#hasArrived) this.#head(this.step + 1);
    this.playing = true;
    this.#frozen = this.#interrupted = false;
  }

  // choose answers the question while it is shown, and continues.
  choose(position) {
    const choice = this.story.steps[this.step].choices?.[position];
    if (!choice) return;
    this.chosen = choice;
    if (this.isLeaving) return;
    if (this.#interrupted) this.toggle();
    else this.next();
  }

  // pass lets some ms pass on the screen. It reports whether anything has changed.
  pass(ms) {
    if (!this.isRunning) return false;
    if (!this.#hasArrived) {
      const cue = this.film.cues[this.#target];
      this.time = this.isStill() ? cue.until : Math.min(cue.until, this.film.advance(this.time, ms));
      if (this.time >= cue.from) this.step = this.#target;
    } else if (this.hasEnded || this.step === this.question) {
      this.playing = false;
      this.#interrupted = !this.hasEnded;
    } else {
      this.#waited += ms;
      if (this.#waited < glance + perLetter * this.story.steps[this.step].text.length) return false;
      this.#head(this.step + 1);
    }
    return true;
  }

  #head(step) {
    this.#target = step;
    this.#frozen = false;
    this.#waited = 0;
  }

  #arrive() {
    this.step = this.#target;
    this.time = this.film.cues[this.#target].until;
  }
}
