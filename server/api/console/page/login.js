// The login form, which appears while authentication is on.
import { html, useState } from "./ui.js";
import { useApp } from "./app.js";
import { logIn } from "./api.js";

export function Login() {
  const { member } = useApp();
  const [failure, setFailure] = useState("");
  const login = async (e) => {
    e.preventDefault();
    const { name, password } = e.target.elements;
    try {
      await logIn(member?.number ?? 0, name.value, password.value);
    } catch (err) {
      setFailure(err.message);
    }
  };
  return html`<form class="login" onSubmit=${login}>
    <h1>Authentication is on</h1>
    <p>You can see and do everything that this user has permission for. The internal state of a member requires the role root.</p>
    <label>User <input name="name" autocomplete="username" required autofocus /></label>
    <label>Password <input name="password" type="password" autocomplete="current-password" required /></label>
    <button class="main">Log in to ${member?.name}</button>
    ${failure && html`<p class="failure" role="alert">${failure}</p>`}
  </form>`;
}
