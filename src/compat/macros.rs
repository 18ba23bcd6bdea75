//! The patterns that most adapters follow: an old name, a wrapper, and a copied type.

/// Declares a method, a function or a constant under its former name: `old => new`.
macro_rules! deprecated {
    (fn $old:ident(&self $(, $name:ident: $type:ty)*) $(-> $result:ty)? => $new:ident) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        #[doc(hidden)]
        pub fn $old(&self $(, $name: $type)*) $(-> $result)? {
            self.$new($($name),*)
        }
    };
    (fn $old:ident(&mut self $(, $name:ident: $type:ty)*) $(-> $result:ty)? => $new:ident) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        #[doc(hidden)]
        pub fn $old(&mut self $(, $name: $type)*) $(-> $result)? {
            self.$new($($name),*)
        }
    };
    (pub fn $old:ident($($name:ident: $type:ty),*) $(-> $result:ty)? => $new:path) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        #[doc(hidden)]
        pub fn $old($($name: $type),*) $(-> $result)? {
            $new($($name),*)
        }
    };
    (pub const $old:ident: $type:ty => $new:ident) => {
        #[deprecated = concat!("use `", stringify!($new), "`")]
        pub const $old: $type = $new;
    };
}

/// Declares a method of a wrapper, which passes its arguments on: `method => field.method`.
macro_rules! forward {
    (fn $method:ident(&self $(, $name:ident: $type:ty)*) -> $result:ty => $($target:tt)+) => {
        pub fn $method(&self $(, $name: $type)*) -> $result {
            self.$($target)+($($name),*)
        }
    };
    (fn $method:ident(&mut self $(, $name:ident: $type:ty)*) => $($target:tt)+) => {
        pub fn $method(&mut self $(, $name: $type)*) {
            self.$($target)+($($name),*);
        }
    };
}

/// Implements `From` in both directions between a released enum and the current one. The variants
/// that they share come first, and their fields are converted with `into`. Then come the match arms
/// for the other variants of each enum.
macro_rules! convert {
    (
        shared { $($variant:ident $(($item:ident))? $({ $($field:ident),* })?,)* }
        from $old:ident { $($old_arms:tt)* }
        from $new:ident { $($new_arms:tt)* }
    ) => {
        impl From<$old> for $new {
            fn from(value: $old) -> $new {
                match value {
                    $($old::$variant $(($item))? $({ $($field),* })? =>
                        $new::$variant $(($item.into()))? $({ $($field: $field.into()),* })?,)*
                    $($old_arms)*
                }
            }
        }

        impl From<$new> for $old {
            fn from(value: $new) -> $old {
                match value {
                    $($new::$variant $(($item))? $({ $($field),* })? =>
                        $old::$variant $(($item.into()))? $({ $($field: $field.into()),* })?,)*
                    $($new_arms)*
                }
            }
        }
    };
}

/// Implements `Display` for a released type, by showing what a function converts it to.
macro_rules! display_as {
    ($old:ident => $convert:path) => {
        impl std::fmt::Display for $old {
            fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&$convert(self.clone()), formatter)
            }
        }
    };
}
